//! The places of the configuration and the keyring: those of the systemd unit, or a user's folder.

use std::env;
use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use swim_cli::output::failure::Failure;
use swim_cluster::internal::file::{self, Readers};

/// The places of the package's unit, and of one that was copied.
const UNITS: [&str; 3] = [
    "/lib/systemd/system/swim.service",
    "/usr/lib/systemd/system/swim.service",
    "/etc/systemd/system/swim.service",
];
const UNIT_CONFIG: &str = "/etc/swim";
const UNIT_STATE: &str = "/var/lib/swim";
/// Exists while the unit runs.
const UNIT_RUNTIME: &str = "/run/swim";

pub(super) enum Folders {
    Unit,
    /// The path is absolute.
    User(PathBuf),
}

impl Folders {
    /// Returns those of the unit for root, if the unit is installed.
    pub(super) fn usual() -> Result<Self, Failure> {
        if is_root() && has_unit() {
            return Ok(Self::Unit);
        }
        let given = env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|it| it.is_absolute());
        let base = given.or_else(|| swim_util::home::expand("~/.config").ok());
        let why = "this user has no home directory: set XDG_CONFIG_HOME";
        Ok(Self::User(base.ok_or_else(|| Failure::Usage(why.to_owned()))?.join("swim")))
    }

    fn config_folder(&self) -> &Path {
        match self {
            Self::Unit => Path::new(UNIT_CONFIG),
            Self::User(folder) => folder,
        }
    }

    pub(super) fn config(&self) -> PathBuf {
        self.config_folder().join("swim.toml")
    }

    /// Returns the directory of further configuration files, if the agent reads one.
    pub(super) fn further_config(&self) -> Option<PathBuf> {
        let directory = self.config_folder().join("conf.d");
        (matches!(self, Self::Unit) && directory.is_dir()).then_some(directory)
    }

    /// Returns all paths from which the agent reads its configuration.
    pub(super) fn all_config(&self) -> impl Iterator<Item = PathBuf> {
        [self.config()].into_iter().chain(self.further_config())
    }

    pub(super) fn keyring(&self) -> PathBuf {
        match self {
            Self::Unit => Path::new(UNIT_STATE).join("keyring"),
            Self::User(folder) => folder.join("keyring"),
        }
    }

    /// Returns whether the agent could read and rewrite a new keyring at this path.
    pub(super) fn can_hold_keyring(&self, path: &Path) -> bool {
        match self {
            Self::Unit => path.parent() == Some(Path::new(UNIT_STATE)),
            Self::User(_) => path.is_absolute(),
        }
    }

    /// Creates the folder of the configuration, and keeps other runs out until the result is
    /// dropped. Two runs would each generate a key.
    pub(super) fn lock(&self) -> Result<impl Sized, Failure> {
        let folder = self.config_folder();
        let mode = if matches!(self, Self::Unit) { 0o755 } else { 0o700 };
        create_folder(folder, mode).and_then(|()| lock(folder)).map_err(cannot_write(folder))
    }

    /// Returns the command that starts the agent with the files.
    pub(super) fn start_command(&self, has_changed: bool) -> String {
        match self {
            // `enable --now` would leave a running agent as it is.
            Self::Unit if has_changed && Path::new(UNIT_RUNTIME).exists() => {
                "sudo systemctl enable swim && sudo systemctl restart swim".to_owned()
            }
            Self::Unit => "sudo systemctl enable --now swim".to_owned(),
            Self::User(_) => {
                let program = env::args_os().next().unwrap_or_else(|| "swim".into());
                format!("{} agent --config {}", quoted(program.as_ref()), quoted(&self.config()))
            }
        }
    }
}

pub(super) fn has_unit() -> bool {
    cfg!(target_os = "linux") && UNITS.iter().any(|unit| Path::new(unit).exists())
}

pub(super) fn cannot_write(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::Failed(format!("cannot write {}: {error}", path.display()))
}

/// Writes a secret for the owner of its folder. The name of the agent's user would not do: since
/// version 257, systemd maps another owner on disk to that user.
pub(super) fn write_secret(path: &Path, text: &str) -> io::Result<()> {
    let folder = path.parent().ok_or(io::ErrorKind::InvalidFilename)?;
    create_folder(folder, 0o700)?;
    // This follows no link, which the agent's user could have put there for root.
    file::replace_with(path, Readers::Owner, |file| {
        #[cfg(unix)]
        if is_root() {
            use std::os::unix::fs::{MetadataExt as _, fchown};
            let owner = folder.metadata()?;
            fchown(&*file, Some(owner.uid()), Some(owner.gid()))?;
        }
        file.write_all(text.as_bytes())
    })
}

/// Creates a missing folder with this mode, whatever the umask is.
#[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix has modes"))]
fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    if path.exists() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    // systemd's link to the data directory stays if that directory is deleted.
    let path = fs::read_link(path).map_or(path.to_owned(), |target| path.with_file_name(target));
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, mode);
    builder.recursive(true).create(&path)?;
    #[cfg(unix)]
    fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(mode))?;
    Ok(())
}

#[cfg(unix)]
fn lock(folder: &Path) -> io::Result<fs::File> {
    let file = fs::File::open(folder)?;
    // NFS cannot lock a directory, which is no reason to fail.
    let _ = file.lock();
    Ok(file)
}

#[cfg(not(unix))]
fn lock(folder: &Path) -> io::Result<fs::Metadata> {
    folder.metadata()
}

fn is_root() -> bool {
    #[cfg(unix)]
    return rustix::process::geteuid().is_root();
    #[cfg(not(unix))]
    false
}

/// Returns a path as one word for the user's shell.
fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    let plain = if cfg!(windows) { "/._-:\\" } else { "/._-" };
    if text.chars().all(|it| it.is_alphanumeric() || plain.contains(it)) {
        text.into_owned()
    } else if cfg!(windows) {
        format!("\"{text}\"")
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}
