//! The code that is generated from `proto/swim/v1/swim.proto`. It is committed, so that a program
//! with this crate compiles neither the schema nor the compiler for it.
//!
//! `src/field.rs` has the numbers of all fields and an enum for each `oneof`, for the codec.
//! `src/proto/v1.rs` has prost's types, for the feature `proto`. After a change of the schema or of
//! prost-build, write both files anew:
//!
//! ```sh
//! GENERATE=1 cargo test -p swim-wire --test it generated
//! ```
//!
//! This needs a crate that compiles. After a new `oneof` field it does not, until the codec handles
//! the field. To change the schema again before that, restore both files first.

use std::fmt::{self, Write};
use std::path::Path;
use std::{env, fs};

use prost_types::field_descriptor_proto::Label;
use prost_types::{DescriptorProto, FieldDescriptorProto};

#[test]
fn generated_code_matches_the_schema() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    if package.join("Cargo.toml.orig").exists() {
        // The test harness would hide the output of `println!`.
        let line = "SKIPPED: generated_code_matches_the_schema: a package has no schema\n";
        return std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes()).unwrap();
    }
    let files =
        protox::compile(["swim/v1/swim.proto"], [package.join("../proto")]).expect("a schema");
    let schema = files.file.into_iter().next().expect("one file");
    let mut numbers =
        "//! Generated from `swim.proto` by `tests/it/generated.rs`. Do not edit.\n\n".to_owned();
    for message in &schema.message_type {
        write_numbers(&mut numbers, message).expect("a string");
    }

    let module = prost_build::Module::from_protobuf_package_name("swim.v1");
    let types = prost_build::Config::new()
        // Ordered maps have one encoding, so the tests can compare bytes.
        .btree_map(["."])
        // A new field of the schema must not break the programs of users.
        .type_attribute(".", "#[non_exhaustive]")
        .generate(vec![(module.clone(), schema)])
        .expect("prost's types");

    for (file, code) in [("src/field.rs", &numbers), ("src/proto/v1.rs", &types[&module])] {
        if env::var_os("GENERATE").is_some() {
            fs::write(package.join(file), code).expect("a file in src");
        }
        let committed = fs::read_to_string(package.join(file)).expect("a readable file");
        assert!(committed.lines().eq(code.lines()), "{file} is outdated: GENERATE=1 writes it");
    }
}

/// Writes `pub(crate) mod message { pub(crate) const FIELD: u32 = number; // type }`.
fn write_numbers(out: &mut String, message: &DescriptorProto) -> fmt::Result {
    writeln!(out, "pub(crate) mod {} {{", snake_case(message.name()))?;
    for field in &message.field {
        let name = field.name().to_uppercase();
        writeln!(out, "    pub(crate) const {name}: u32 = {}; // {}", field.number(), kind(field))?;
    }
    for (index, oneof) in message.oneof_decl.iter().enumerate() {
        let in_oneof = |field: &&FieldDescriptorProto| {
            // Protobuf gives each `optional` field a `oneof` of its own.
            field.oneof_index == Some(index as i32) && !field.proto3_optional()
        };
        let fields: Vec<_> = message.field.iter().filter(in_oneof).collect();
        if !fields.is_empty() {
            write_enum(out, oneof.name(), &fields)?;
        }
    }
    let mut nested = String::new();
    for message in &message.nested_type {
        write_numbers(&mut nested, message)?;
    }
    for line in nested.lines() {
        writeln!(out, "    {line}")?;
    }
    writeln!(out, "}}")
}

/// Returns the type of a field as the schema writes it.
fn kind(field: &FieldDescriptorProto) -> String {
    let label = match field.label() {
        Label::Repeated => "repeated ",
        _ if field.proto3_optional() => "optional ",
        _ => "",
    };
    let kind = match field.type_name().rsplit('.').next() {
        Some(message) if !message.is_empty() => message.to_owned(),
        _ => field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase(),
    };
    format!("{label}{kind}")
}

/// Writes an enum of the fields in a `oneof`. The codec matches on it exhaustively, so a field that
/// is new in the schema does not compile until the codec decodes it.
fn write_enum(out: &mut String, oneof: &str, fields: &[&FieldDescriptorProto]) -> fmt::Result {
    let name = camel_case(oneof);
    writeln!(out, "    #[derive(Debug, Clone, Copy)]")?;
    writeln!(out, "    pub(crate) enum {name} {{")?;
    for field in fields {
        writeln!(out, "        {},", camel_case(field.name()))?;
    }
    writeln!(out, "    }}")?;
    writeln!(out, "    impl {name} {{")?;
    writeln!(out, "        pub(crate) fn from_number(number: u32) -> Option<Self> {{")?;
    writeln!(out, "            match number {{")?;
    for field in fields {
        let variant = camel_case(field.name());
        writeln!(out, "                {} => Some(Self::{variant}),", field.number())?;
    }
    writeln!(out, "                _ => None,")?;
    writeln!(out, "            }}\n        }}\n    }}")
}

fn camel_case(name: &str) -> String {
    let mut camel = String::new();
    for word in name.split('_') {
        let (first, rest) = word.split_at(1);
        camel.push_str(&first.to_uppercase());
        camel.push_str(rest);
    }
    camel
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for (at, letter) in name.char_indices() {
        if letter.is_uppercase() && at > 0 {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    snake
}
