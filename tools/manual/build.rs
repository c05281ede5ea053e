//! Takes the program out of the README, so that `tests/readme.rs` runs it as it stands there.

use std::path::Path;
use std::{env, fs};

const README: &str = "../../README.md";

fn main() {
    println!("cargo::rerun-if-changed={README}");
    let text = fs::read_to_string(README).expect("the README");
    let block = text.split("```").find_map(|block| block.strip_prefix("rust,no_run"));
    let path = Path::new(&env::var_os("OUT_DIR").expect("Cargo sets it")).join("readme.rs");
    fs::write(path, block.expect("a program in the README")).expect("a writable folder");
}
