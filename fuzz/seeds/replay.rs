//! Runs every fuzz target on its initial corpus, without libFuzzer. The build of the workspace thus
//! compiles and lints the targets too.

#![cfg(test)]
#![expect(clippy::duplicate_mod, reason = "targets are written as separate programs")]

extern crate self as libfuzzer_sys;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// Replaces the macro of `libfuzzer-sys`.
macro_rules! replayed {
    ($target:expr) => {
        #[test]
        fn passes_its_seeds() {
            crate::replay(module_path!(), $target);
        }
    };
}
use replayed as fuzz_target;

#[path = "../targets"]
mod targets {
    mod amqp_frames;
    mod config_server;
    mod connect_json;
    mod connect_text;
    mod connector_protocols;
    mod group_load;
    mod iceberg_metadata;
    mod log_directory;
    mod log_files;
    mod log_search;
    mod quorum_files;
    mod quorum_machine;
    mod records_batches;
    mod records_decompress;
    mod schema_avro;
    mod schema_json;
    mod schema_protobuf;
    mod security_login;
    mod share_load;
    mod sql_expression;
    mod sql_standard;
    mod sql_statement;
    mod streams_internal;
    mod telemetry_otlp;
    mod tier_objects;
    mod topic_text;
    mod txn_load;
    mod web_request;
    mod wire_request;
    mod wire_response;
    mod wire_stored;
}

static CORPUS: LazyLock<PathBuf> = LazyLock::new(|| {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("fuzz-corpus");
    if directory.exists() {
        fs::remove_dir_all(&directory).unwrap();
    }
    let mut seeds = Command::new(env!("CARGO_BIN_EXE_fuzz-seeds"));
    assert!(seeds.arg(&directory).status().unwrap().success());
    directory
});

fn replay(module: &str, target: fn(&[u8])) {
    let (_, name) = module.rsplit_once("::").unwrap();
    let seeds: Vec<_> = fs::read_dir(CORPUS.join(name)).unwrap().collect();
    assert!(!seeds.is_empty(), "{name} has no seeds");
    for seed in seeds {
        let path = seed.unwrap().path();
        let input = fs::read(&path).unwrap();
        assert!(std::panic::catch_unwind(|| target(&input)).is_ok(), "{}", path.display());
    }
}

#[test]
fn every_target_is_replayed() {
    for section in include_str!("../Cargo.toml").split("[[bin]]").skip(1) {
        let name = section.split('"').nth(1).unwrap();
        assert!(include_str!("replay.rs").contains(&format!("mod {name};")), "{name}");
    }
}

#[test]
fn the_targets_have_the_same_dependencies_with_libfuzzer() {
    let (_, added) = include_str!("Cargo.toml").split_once("[dev-dependencies]").unwrap();
    for name in added.lines().filter_map(|line| line.strip_suffix(".workspace = true")) {
        assert!(include_str!("../Cargo.toml").contains(&format!("\n{name} = ")), "{name}");
    }
}
