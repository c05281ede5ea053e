//! All integration tests in one program, which links once.

mod arbitrary;
mod corpora;
