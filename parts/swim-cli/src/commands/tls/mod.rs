//! `swim tls`: creates a certificate authority and the certificates of members.

mod authority;
mod files;
mod member_name;

use std::path::{Path, PathBuf};
use std::str::FromStr as _;
use std::time::{Duration, SystemTime};

use clap::builder::RangedI64ValueParser;
use clap::{Subcommand, value_parser};
use jiff::Timestamp;

use crate::output;
use crate::output::failure::{self, Failure};
use authority::{Authority, file_error};
use member_name::MemberName;

/// The commands that create files. `swim tls check` needs the settings of an agent.
#[derive(Subcommand)]
pub enum TlsCommand {
    /// Create a certificate authority: ca.pem, which every member needs, and its private key
    /// ca.key. Keep the key secret: its owner can admit members.
    Init(InitArgs),
    /// Issue a certificate for a member: NAME.pem, and its private key NAME.key.
    Issue(IssueArgs),
}

#[derive(clap::Args)]
pub struct InitArgs {
    /// Directory for the files.
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// Number of days for which the authority is valid.
    #[arg(long, value_name = "N", default_value_t = 3650, value_parser = days())]
    days: u32,
}

#[derive(clap::Args)]
pub struct IssueArgs {
    /// Name of the member: a DNS name, or a SPIFFE ID. The files for spiffe://example.org/db are
    /// example.org+db.pem and example.org+db.key.
    #[arg(value_name = "NAME", value_parser = MemberName::from_str)]
    name: MemberName,
    /// Directory of the authority.
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// Directory for the files [default: the directory of the authority].
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Number of days for which the certificate is valid, at most until the authority expires.
    #[arg(long, value_name = "N", default_value_t = 365, value_parser = days())]
    days: u32,
    /// Replace an existing NAME.pem by a new certificate for the same private key. NAME.key is not
    /// read and stays valid, so this is safe while the agent runs.
    #[arg(long)]
    renew: bool,
}

/// Returns the parser of `--days`, which accepts up to a century.
fn days() -> RangedI64ValueParser<u32> {
    value_parser!(u32).range(1..=36_500)
}

/// Creates the files. It contacts no agent.
pub fn run(command: &TlsCommand) -> Result<(), Failure> {
    match command {
        TlsCommand::Init(args) => init(args),
        TlsCommand::Issue(args) => issue(args),
    }
}

fn init(args: &InitArgs) -> Result<(), Failure> {
    let (certificate_path, key_path) = authority::paths(&args.dir);
    let expiry = after_days(args.days);
    let key = authority::generate_key()?;
    let certificate = authority::create(&key, expiry)?;
    files::write_pair(&certificate_path, &certificate, &key_path, &key.serialize_pem())?;
    print_written(&[&certificate_path, &key_path], expiry, None)
}

fn issue(args: &IssueArgs) -> Result<(), Failure> {
    let IssueArgs { name, dir, .. } = args;
    let authority = Authority::read(dir)?;
    let authority_expiry = date(authority.expiry);
    if authority.expiry <= SystemTime::now() {
        let why = format!(
            "the authority expired on {authority_expiry}: create one in another directory with \
             `swim tls init --dir DIR`"
        );
        return Err(file_error(&authority::paths(dir).0, why));
    }
    let expiry = after_days(args.days).min(authority.expiry);

    let out = args.out.as_ref().unwrap_or(dir);
    let file_name = name.to_file_name();
    let certificate_path = out.join(format!("{file_name}.pem"));
    let key_path = out.join(format!("{file_name}.key"));
    if args.renew {
        let key = authority::read_public_key(&certificate_path, name)?;
        let (certificate, serial) = authority.issue(name, &key, expiry)?;
        files::write_certificate(&certificate_path, &certificate)?;
        print_written(&[&certificate_path], expiry, Some(serial))?;
    } else {
        let key = authority::generate_key()?;
        let (certificate, serial) = authority.issue(name, &key, expiry)?;
        files::write_pair(&certificate_path, &certificate, &key_path, &key.serialize_pem())?;
        print_written(&[&certificate_path, &key_path], expiry, Some(serial))?;
    }
    if expiry == authority.expiry {
        failure::print_stderr(&format!(
            "warning: valid for less than {} days, because the authority expires on \
             {authority_expiry}",
            args.days
        ));
    }
    Ok(())
}

fn after_days(days: u32) -> SystemTime {
    SystemTime::now() + Duration::from_secs(u64::from(days) * 24 * 3600)
}

/// Returns the date of a time, in UTC.
fn date(time: SystemTime) -> String {
    let time = Timestamp::try_from(time).unwrap_or(Timestamp::MAX);
    time.strftime("%F").to_string()
}

/// Prints the names of new files, the expiry date of the certificate, and the serial number by
/// which members can reject it.
fn print_written(paths: &[&Path], expiry: SystemTime, serial: Option<u64>) -> Result<(), Failure> {
    let paths: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
    let paths = paths.join(" and ");
    let serial = serial.map_or_else(String::new, |serial| format!(", serial number {serial:x}"));
    let (paths, expiry) = (output::printable(&paths), date(expiry));
    output::print(&format!("wrote {paths}, valid until {expiry}{serial}"))
}
