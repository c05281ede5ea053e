//! Compares a history with what the manual promises.

mod keys;
mod load;
mod members;
mod requests;
mod services;
mod tests;

use crate::history::{History, Violation};
use load::Load;

pub(crate) fn check(history: &History) -> Vec<Violation> {
    let (load, mut found) = (Load::new(history), Vec::new());
    keys::check(history, &load, &mut found);
    requests::check(history, &load, &mut found);
    services::check(history, &load, &mut found);
    members::check(history, &mut found);
    load.check_bytes(&mut found);
    found
}
