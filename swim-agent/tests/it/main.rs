//! Tests of the program: real processes on loopback.
//!
//! Files with `#![cfg(unix)]` need signals, file modes or `/bin/sh`.
#![cfg(feature = "cli")]
#![forbid(unsafe_code)]

mod access;
mod admission;
mod awaited_members;
mod bad_files;
mod bad_input;
mod bad_requests;
mod change_log;
mod check_config;
mod cluster;
mod commands;
mod common;
mod config_directory;
mod data_dir;
#[cfg(feature = "catalog")]
mod debug;
mod default_directory;
#[cfg(feature = "catalog")]
mod deleted_data_dir;
mod demo;
#[cfg(feature = "catalog")]
mod deploys;
mod discover;
mod embedded;
mod environment;
mod flood;
mod force_leave;
mod handler_backlog;
mod handler_failures;
mod handler_file;
mod handler_json;
mod handler_order;
mod handler_output;
mod handler_reaps;
mod handlers;
mod hanging_disk;
mod history;
mod http;
mod json_log;
mod key_memory;
mod keys;
mod kv;
mod limits;
#[cfg(feature = "catalog")]
mod listeners;
mod local_users;
mod metrics;
mod odd_names;
mod openapi;
mod operator;
mod orphans;
mod outside;
mod page;
mod plaintext;
mod portable;
mod query_batches;
mod quic;
mod reload;
mod rights;
mod round_trip;
mod self_description;
#[cfg(feature = "catalog")]
mod service_screens;
#[cfg(feature = "catalog")]
mod services;
mod setup;
mod shortages;
mod start;
mod stored_keys;
#[cfg(feature = "catalog")]
mod stored_services;
mod systemd;
mod time_limits;
mod tips;
mod tls;
mod tls_issuers;
mod top;
mod usage;
mod user_events;
#[cfg(feature = "catalog")]
mod verbs;
mod verdicts;
mod versions;
