//! The files of this host's services in the data directory.
//!
//! | file | module | contents |
//! |---|---|---|
//! | `services.json` | `services` | registered services and maintenance, as 0.3.0 accepts them |
//! | `services.extended.json` | `services` | the services and maintenance that 0.3.0 would refuse |
//! | `reports.jsonl` | `reports` | the last status of each check |

mod disk;
mod document;
mod format1;
mod report_keys;
mod reports;
mod services;
mod stamp;

pub(crate) use disk::{Disk, Turn};
pub(crate) use report_keys::{is_position, report_keys};
pub(crate) use reports::{Report, Reports};
pub(crate) use services::{Entry, Stored};
