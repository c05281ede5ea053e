//! `swim init`: writes the configuration and the keyring of a host.
//!
//! A run decides everything before it writes. It replaces each file atomically, and the keyring
//! first, so that the next run completes an interrupted one.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read as _};
use std::net::IpAddr;
use std::path::{self, Path, PathBuf};

use clap::{ArgGroup, ValueHint};
use swim_cli::output::failure::{Failure, cannot, print_stderr};
use swim_cli::output::{self, printable, secrets};
use swim_cluster::internal::file::{self, Readers};
use swim_cluster::keys::{Algorithm, Key, Keyring, Keys, Zeroizing};

use crate::settings::{Bind, Declared, values};
use crate::setup::config_file::{self, Author, line};
use crate::setup::folders::{self, Folders, cannot_write};
use crate::setup::invitation::{self, Invitation};
use crate::setup::own_seed::OwnSeed;
use crate::setup::{keyring, paste, running_agent};

const FILES: &str = "For root with the systemd unit, the files are /etc/swim/swim.toml and \
    /var/lib/swim/keyring. Otherwise both are in $XDG_CONFIG_HOME/swim or ~/.config/swim. A \
    repeated run changes nothing, and no run replaces a configuration that was edited.";

/// Write the configuration and the key of a new cluster, or of a host that joins one.
#[derive(clap::Args)]
#[command(after_help = FILES)]
#[command(group = ArgGroup::new("source").args(["cluster", "invitation"]).required(true))]
pub struct Args {
    /// Start a cluster with this name and a new key.
    #[arg(long, value_name = "NAME", value_parser = |text: &str| values::cluster(text.trim()))]
    cluster: Option<String>,
    /// Join a cluster: a file with the output of `swim invite`, or - for standard input.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    invitation: Option<PathBuf>,
    /// Seeds, which invitations pass on [default: those of the invitation; can be repeated].
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    #[arg(value_parser = |text: &str| swim_admin::address::seed(text.trim()))]
    join: Vec<String>,
    /// Address, interface or network to listen on [default: all addresses on the first host, and
    /// on others the one that reaches the seeds].
    #[arg(long, value_name = "IP|IFACE|NET")]
    #[arg(value_parser = |text: &str| Bind::parse(text).map(|bind| (text.to_owned(), bind)))]
    bind: Option<(String, Bind)>,
    /// Name of this member [default: the host name].
    #[arg(long, value_name = "NAME", value_parser = |text: &str| values::name(text.trim()))]
    name: Option<String>,
    /// Write both files into this folder.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    dir: Option<PathBuf>,
    /// Change the settings of an earlier run. With an invitation, replace the keyring too, unless
    /// a rotation has replaced the invitation's key.
    #[arg(long)]
    replace: bool,
}

pub fn run(args: &Args) -> Result<(), Failure> {
    let invitation = args.invitation.as_deref().map(read_invitation).transpose()?;
    let folders = match &args.dir {
        Some(dir) => Folders::User(absolute(dir)?),
        None => Folders::usual()?,
    };
    let _lock = folders.lock()?;
    let config = folders.config();
    let author = config_file::author(&config).map_err(cannot_read(&config))?;
    let keeps_config = author == Author::User || author == Author::Init && !args.replace;
    let kept_files = keeps_config.then(|| config.clone()).into_iter();
    let mut declared = Declared::read(&Vec::from_iter(kept_files.chain(folders.further_config())))?;
    if declared.has_certificates {
        let why = "this host is configured for certificates, and `swim init` sets up a shared key";
        return Err(Failure::Usage(why.to_owned()));
    }

    let mut inherited = Vec::new();
    if author == Author::Init && args.replace {
        inherited = inherit(args, &config, &mut declared)?;
    }
    let keyring = declared.keyring_file.clone().unwrap_or_else(|| folders.keyring());
    let old_keys = match read_keys(&keyring) {
        Err(_) if args.replace && invitation.is_some() => None,
        read => read?,
    };
    let new_keys = match (&invitation, &old_keys) {
        (Some(_), Some(_)) if !args.replace => None,
        (Some(invitation), old) => {
            keyring::invited_keys(invitation, old.as_ref(), &keyring, &folders)?
        }
        (None, None) => {
            let key = Key::generate(Algorithm::default()).map_err(cannot("generate a key"))?;
            Some(Keyring::new(key))
        }
        (None, Some(_)) => None,
    };
    if new_keys.is_some() && !folders.can_hold_keyring(&keyring) {
        return Err(Failure::Usage(format!(
            "the agent could not use a new keyring at {}: set keyring_file to {}",
            secrets::shown_path(&keyring.to_string_lossy()),
            folders.keyring().display()
        )));
    }

    let request = Request {
        args,
        folders: &folders,
        invitation: invitation.as_ref(),
        old_keys: old_keys.as_ref(),
    };
    let Lines { missing, conflicting } = request.compare(&declared, &keyring, keeps_config)?;
    if !conflicting.is_empty() || keeps_config && !missing.is_empty() {
        let lines = [conflicting, if keeps_config { missing } else { Vec::new() }].concat();
        return Err(refusal(&folders, &lines, author, keeps_config));
    }

    let text = config_file::text(&[missing, inherited].concat());
    let writes_config =
        !keeps_config && !file::read(&config, 1).is_ok_and(|old| old == text.as_bytes());
    if let Some(keys) = &new_keys {
        keyring::write(&keyring, old_keys.as_ref(), keys, invitation.as_ref())?;
    } else if let Some((held, invitation)) = old_keys.as_ref().zip(invitation.as_ref()) {
        keyring::add_former_keys(&keyring, held, invitation);
    }
    if writes_config {
        file::replace(&config, text.as_bytes(), Readers::All).map_err(cannot_write(&config))?;
    }

    request.warn(&declared, new_keys.is_none() && !args.replace);
    if matches!(folders, Folders::User(_)) && args.dir.is_none() && folders::has_unit() {
        print_stderr("warning: the systemd unit does not read these files: for it, use sudo");
    }
    let done = |is_written, path: &Path| {
        let verb = if is_written { "wrote" } else { "kept" };
        format!("{verb} {}", printable(&path.to_string_lossy()))
    };
    let was_set_up = old_keys.is_some() || author == Author::Init;
    let advice = keyring::advice(&folders, new_keys.is_some(), writes_config);
    output::print(&format!(
        "{}\n{}\n{}Next, run:\n{}",
        done(new_keys.is_some(), &keyring),
        done(writes_config, &config),
        if was_set_up { advice } else { "" },
        folders.start_command(new_keys.is_some() || writes_config)
    ))
}

/// Returns the lines of an earlier run that this one does not replace, and declares their values.
fn inherit(args: &Args, config: &Path, declared: &mut Declared) -> Result<Vec<String>, Failure> {
    let Declared { name, bind, join, .. } = Declared::read(&[config.to_owned()])?;
    let mut keys = Vec::new();
    if args.name.is_none() && declared.name.is_none() {
        declared.name = name;
        keys.push("name");
    }
    if args.bind.is_none() && declared.bind.is_none() {
        declared.bind = bind;
        keys.push("bind");
    }
    if args.join.is_empty() && args.invitation.is_none() && declared.join.is_none() {
        declared.join = join;
        keys.push("join");
    }
    let text = std::fs::read_to_string(config).map_err(cannot_read(config))?;
    Ok(text.lines().filter(|it| keys.contains(&config_file::key(it))).map(String::from).collect())
}

/// The input of a run.
struct Request<'a> {
    args: &'a Args,
    folders: &'a Folders,
    invitation: Option<&'a Invitation>,
    old_keys: Option<&'a Keyring>,
}

/// The lines of TOML that a request needs, and the existing files do not have.
#[derive(Default)]
struct Lines {
    /// No file has their settings.
    missing: Vec<String>,
    /// A file has another value.
    conflicting: Vec<String>,
}

impl Lines {
    fn require<T: PartialEq>(&mut self, declared: Option<&T>, wanted: &T, line: String) {
        match declared {
            None => self.missing.push(line),
            Some(other) if other != wanted => self.conflicting.push(line),
            Some(_) => {}
        }
    }
}

impl Request<'_> {
    /// Flags must hold. Defaults, such as the seeds of an invitation, yield to the existing files.
    fn compare(
        &self,
        declared: &Declared,
        keyring: &Path,
        keeps_config: bool,
    ) -> Result<Lines, Failure> {
        let (Args { cluster, name, bind, join, .. }, mut lines) = (self.args, Lines::default());
        if let Some(cluster) = cluster.as_ref().or(self.invitation.map(|it| &it.cluster)) {
            let default = keeps_config.then(Declared::default_cluster).filter(|it| it == cluster);
            let declared = declared.cluster.as_ref().or(default.as_ref());
            lines.require(declared, cluster, line("cluster", &**cluster));
        }
        if let Some(name) = name {
            lines.require(declared.name.as_ref(), name, line("name", &**name));
        }

        let declared_seeds = declared.join.as_deref().unwrap_or_default();
        let seeds = self.seeds(declared, keeps_config)?;
        if seeds != declared_seeds {
            lines.require(declared.join.as_deref().as_ref(), &seeds, line("join", seeds));
        }

        // Only a seed with an address lets the agent choose its own.
        let has_route = seeds.iter().any(|seed| !seed.starts_with("mdns:"));
        if let Some((text, bind)) = bind {
            lines.require(declared.bind.as_ref(), bind, line("bind", &**text));
        } else if declared.bind.is_none()
            && (!has_route || self.invitation.is_none() && !keeps_config && !join.is_empty())
        {
            lines.missing.push(line("bind", all_addresses()));
        }
        if declared.keyring_file.is_none() {
            let why = || Failure::Usage(format!("the path {keyring:?} is not UTF-8"));
            lines.missing.push(line("keyring_file", keyring.to_str().ok_or_else(why)?));
        }
        Ok(lines)
    }

    /// Returns whether the existing keyring can read the packets of the inviter.
    fn has_invited_key(&self) -> bool {
        let both = self.invitation.zip(self.old_keys);
        both.is_some_and(|(invitation, old)| old.get(invitation.keys.primary().id()).is_some())
    }

    /// Returns the seeds that the agent is to have. Only the host that has started the cluster may
    /// do without a seed on another host, because any other would start a second cluster.
    fn seeds<'s>(
        &'s self,
        declared: &'s Declared,
        keeps_config: bool,
    ) -> Result<&'s [String], Failure> {
        let declared_seeds = declared.join.as_deref().unwrap_or_default();
        let mut seeds = if self.args.join.is_empty() { declared_seeds } else { &self.args.join };
        let Some(invitation) = self.invitation else { return Ok(seeds) };
        let bind = self.args.bind.as_ref().map(|(_, bind)| bind).or(declared.bind.as_ref());
        let own = OwnSeed { bind, advertise: declared.advertise.as_deref() };
        let is_set_up = keeps_config && self.old_keys.is_some();

        // The first host has no seeds, and may get an invitation like all others.
        if seeds.is_empty() && is_set_up && declared.bind.is_some() {
            if own.is_any(&invitation.seeds) || self.has_invited_key() && self.runs_with_members() {
                return Ok(seeds);
            }
            if self.has_invited_key() {
                return Err(Failure::Usage(format!(
                    "{} has no `join`, so it starts a cluster, and the invitation does not name \
                     this host: if hosts share that folder, give each its own with --dir; \
                     otherwise add --replace",
                    self.folders.config().display()
                )));
            }
        }
        if seeds.is_empty() {
            seeds = &invitation.seeds;
        }
        let has_these_seeds = self.old_keys.is_some() && seeds == declared_seeds;
        if !has_these_seeds && own.is_each(seeds) {
            return Err(Failure::Usage(format!(
                "the only seed is this host itself ({}), so it would start a second cluster: name \
                 another member with --join; or, if the first host has that address too, repeat \
                 its `swim init` with --bind NETWORK --replace, restart it, and invite again",
                printable(&seeds.join(", "))
            )));
        }
        Ok(seeds)
    }

    /// Returns whether an agent runs with the existing files, and knows another member.
    fn runs_with_members(&self) -> bool {
        running_agent::of(self.folders).is_some_and(|it| it.members.len() > 1)
    }

    /// Warns of the parts of the invitation that are not used. They may be older or newer than the
    /// files, and only the operator knows which.
    fn warn(&self, declared: &Declared, keeps_keys: bool) {
        let Some(Invitation { seeds, .. }) = self.invitation else { return };
        if keeps_keys && !self.has_invited_key() {
            print_stderr(
                "warning: the keyring lacks the invitation's key, which is right if the invitation \
                 is older than a rotation; if this host cannot join, repeat with a new invitation \
                 and --replace",
            );
        }
        let kept = declared.join.as_deref().unwrap_or_default();
        if self.args.join.is_empty()
            && !kept.is_empty()
            && !kept.iter().any(|it| seeds.contains(it))
        {
            let line = line("join", seeds.as_slice());
            let why = "the configuration keeps its seeds, although the invitation has";
            print_stderr(&format!("warning: {why} `{}`", printable(&line)));
        }
    }
}

/// Returns the error for existing files that do not have these lines.
fn refusal(folders: &Folders, lines: &[String], author: Author, keeps_config: bool) -> Failure {
    let (config, lines) = (folders.config(), lines.join("`, `"));
    let further = folders.further_config().map(|it| it.display().to_string());
    let (config, further) = (config.display(), further.unwrap_or_default());
    Failure::Usage(if !keeps_config {
        format!("a file in {further} contradicts `{lines}`: edit that file")
    } else if author == Author::Init {
        format!("{config} is from an earlier run, and lacks `{lines}`: to change it, add --replace")
    } else {
        format!("{config} was edited, and lacks `{lines}`: write that there, or move the file away")
    })
}

/// Returns the wildcard of IPv4, unless the host has only IPv6.
fn all_addresses() -> &'static str {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let reachable = interfaces.iter().filter(|it| !it.is_loopback() && !it.is_link_local());
    let addresses = Vec::from_iter(reachable.map(|it| it.ip()));
    if !addresses.is_empty() && addresses.iter().all(IpAddr::is_ipv6) { "::" } else { "0.0.0.0" }
}

fn absolute(dir: &Path) -> Result<PathBuf, Failure> {
    let expanded = swim_util::home::expand(dir);
    let absolute = expanded.and_then(|it| path::absolute(it).map_err(|error| error.to_string()));
    absolute.map_err(|why| Failure::Usage(format!("--dir: {why}")))
}

fn cannot_read<E: std::fmt::Display>(path: &Path) -> impl Fn(E) -> Failure {
    move |error| {
        let path = path.to_string_lossy();
        Failure::Failed(format!("cannot read {}: {error}", secrets::shown_path(&path)))
    }
}

/// Returns `None` only if nothing is at the path.
fn read_keys(path: &Path) -> Result<Option<Keyring>, Failure> {
    if path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
        return Ok(None);
    }
    Ok(Some(Keys::read(path).map_err(cannot_read(path))?.ring().clone()))
}

fn read_invitation(path: &Path) -> Result<Invitation, Failure> {
    let (mut input, limit) = (Zeroizing::new(Vec::new()), invitation::MAX_LEN as u64 + 1);
    let read = if path != Path::new("-") {
        File::open(path).and_then(|file| file.take(limit).read_to_end(&mut input))
    } else if io::stdin().is_terminal() {
        paste::read(&mut input).map(|()| input.len())
    } else {
        io::stdin().take(limit).read_to_end(&mut input)
    };
    let unread = |error| Failure::Failed(format!("--invitation: {}", cannot_read(path)(error)));
    if read.map_err(unread)? > invitation::MAX_LEN {
        return Err(Failure::Usage("the invitation is larger than the limit of 1 MiB".to_owned()));
    }
    Invitation::parse(&input).map_err(|why| Failure::Usage(why.to_owned()))
}
