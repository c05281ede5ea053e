//! Writes certificates and their private keys.

use std::fs;
use std::path::Path;

use swim_cluster::internal::file::{Readers, replace_target};
use swim_cluster::keys::write_private;

use super::authority::file_error;
use crate::commands::keygen::check_is_new;
use crate::output::failure::Failure;

/// Writes a new private key and its certificate. After an error, neither file exists.
pub(super) fn write_pair(
    certificate_path: &Path,
    certificate: &str,
    key_path: &Path,
    key: &str,
) -> Result<(), Failure> {
    for path in [certificate_path, key_path] {
        check_is_new(path).map_err(|error| file_error(path, error))?;
    }
    write_private(key_path, key.as_bytes()).map_err(|error| file_error(key_path, error))?;
    write_certificate(certificate_path, certificate).inspect_err(|_| {
        // The original error is returned.
        let _ = fs::remove_file(key_path);
    })
}

/// Writes a certificate, which all users may read. An existing file is replaced atomically, because
/// an agent may read it at any time. If `path` is a symbolic link, its target is replaced.
pub(super) fn write_certificate(path: &Path, certificate: &str) -> Result<(), Failure> {
    replace_target(path, certificate.as_bytes(), Readers::All)
        .map_err(|error| file_error(path, error))
}
