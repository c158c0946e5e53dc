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
    mod connect_projection;
    mod connect_text;
    mod connector_protocols;
    mod group_load;
    mod iceberg_metadata;
    mod json_reader;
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
    mod tunnel_frames;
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
    let mut paths: Vec<_> =
        fs::read_dir(CORPUS.join(name)).unwrap().map(|seed| seed.unwrap().path()).collect();
    assert!(!paths.is_empty(), "{name} has no seeds");
    paths.sort();
    let seeds: Vec<_> = paths.iter().map(|path| fs::read(path).unwrap()).collect();
    let passes = |input: &[u8]| std::panic::catch_unwind(|| target(input)).is_ok();
    for (path, seed) in paths.iter().zip(&seeds) {
        assert!(passes(seed), "{}", path.display());
    }
    let mutations = std::env::var("FUZZ_MUTATIONS").map_or(0, |count| count.parse().unwrap());
    for number in 0..mutations {
        let input = mutation(&seeds, &env::Random::seeded(number));
        assert!(passes(&input), "mutation {number}: {input:?}");
    }
}

/// One seed, or two in a row, with a few changed bytes.
fn mutation(seeds: &[Vec<u8>], random: &env::Random) -> Vec<u8> {
    let below = |end: usize| random.below(end as u64) as usize;
    let mut input = Vec::new();
    for _ in 0..=below(2) {
        input.extend_from_slice(&seeds[below(seeds.len())]);
    }
    for _ in 0..=below(6) {
        let position = below(input.len().max(1));
        let Some(byte) = input.get_mut(position) else { break };
        *byte = match below(3) {
            0 => *byte ^ (1 << below(8)),
            1 => below(20) as u8,
            _ => below(256) as u8,
        };
    }
    input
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
