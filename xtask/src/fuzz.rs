//! `fuzz [TARGET]... [--seconds N] [--seed S] [--quick]`: runs fuzz targets, each for N seconds (10
//! by default). With a seed, two runs try the same inputs. `--quick` optimizes less, for runs that
//! are shorter than the build.
//!
//! It builds the targets with coverage instrumentation, like `cargo fuzz`, but with the stable
//! toolchain and without installing that tool. The package `fuzz-seeds` writes the initial corpus.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::Outcome;
use crate::workspace;

/// These flags make LLVM count the branches of a run, so that libFuzzer finds inputs that reach new
/// ones.
const INSTRUMENTATION: &str = "--cfg fuzzing -Cpasses=sancov-module \
    -Cllvm-args=-sanitizer-coverage-level=4 -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
    -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares \
    -Ccodegen-units=1";

/// The memory limit of a target in MiB. A decoder that allocates the size that its input claims
/// exceeds it.
const MEMORY_MIB: u32 = 2048;

pub(crate) fn run(arguments: &[String]) -> Outcome {
    let Arguments { wanted, seconds, seed, quick } = parse(arguments)?;
    let folder = workspace::root().join("fuzz");
    let targets = targets(&folder)?;
    if let Some(unknown) = wanted.iter().find(|name| !targets.contains(name)) {
        return Err(format!("unknown target {unknown}; choose from {}", targets.join(", ")).into());
    }
    run_quietly(workspace::cargo().args(["run", "--quiet", "--package", "fuzz-seeds"]))?;
    let chosen: Vec<&String> =
        targets.iter().filter(|target| wanted.is_empty() || wanted.contains(target)).collect();
    let instrumented = folder.join("target").join("instrumented");
    let profile = if quick { "quick" } else { "release" };
    // With an explicit target, cargo does not apply the instrumentation to build scripts.
    let host = workspace::host()?;
    run_quietly(
        cargo(&folder)
            .args(["build", "--quiet", "--profile", profile, "--target", &host])
            .args(chosen.iter().flat_map(|target| ["--bin", target.as_str()]))
            .arg("--target-dir")
            .arg(&instrumented)
            .env("RUSTFLAGS", INSTRUMENTATION),
    )?;
    let binaries = instrumented.join(host).join(profile);
    for target in chosen {
        println!("fuzz: {target} for {seconds} s");
        run_target(&folder, &binaries, target, (seconds, seed))?;
    }
    Ok(())
}

struct Arguments {
    wanted: Vec<String>,
    seconds: u32,
    /// 0 stands for a seed that differs from run to run.
    seed: u32,
    quick: bool,
}

fn parse(arguments: &[String]) -> Result<Arguments, String> {
    let mut parsed = Arguments { wanted: Vec::new(), seconds: 10, seed: 0, quick: false };
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        let place = match argument.as_str() {
            "--seconds" => &mut parsed.seconds,
            "--seed" => &mut parsed.seed,
            "--quick" => {
                parsed.quick = true;
                continue;
            }
            target => {
                parsed.wanted.push(target.to_owned());
                continue;
            }
        };
        let number = arguments.next().and_then(|number| number.parse().ok());
        *place = number.ok_or_else(|| format!("{argument} needs a number"))?;
    }
    Ok(parsed)
}

fn targets(folder: &Path) -> Result<Vec<String>, Box<dyn std::error::Error>> {
    let arguments = ["metadata", "--no-deps", "--format-version", "1"];
    let metadata: Value = serde_json::from_str(&workspace::output(cargo(folder).args(arguments))?)?;
    let targets = metadata["packages"][0]["targets"].as_array().into_iter().flatten();
    Ok(targets.filter_map(|target| target["name"].as_str()).map(str::to_owned).collect())
}

fn run_target(
    folder: &Path,
    binaries: &Path,
    target: &str,
    (seconds, seed): (u32, u32),
) -> Outcome {
    let corpus = folder.join("corpus").join(target);
    let artifacts = folder.join("artifacts").join(target);
    std::fs::create_dir_all(&corpus)?;
    std::fs::create_dir_all(&artifacts)?;
    run_quietly(
        Command::new(binaries.join(target))
            .arg(&corpus)
            .arg(format!("-artifact_prefix={}/", artifacts.display()))
            .arg(format!("-max_total_time={seconds}"))
            .arg(format!("-seed={seed}"))
            .arg(format!("-rss_limit_mb={MEMORY_MIB}"))
            .args(["-timeout=10", "-print_final_stats=0", "-verbosity=0"]),
    )
}

fn cargo(folder: &Path) -> Command {
    let mut command = workspace::cargo();
    command.current_dir(folder);
    command
}

/// Runs a command and shows its output only if it fails.
fn run_quietly(command: &mut Command) -> Outcome {
    let output = command.output()?;
    if output.status.success() {
        return Ok(());
    }
    print!("{}", String::from_utf8_lossy(&output.stdout));
    print!("{}", String::from_utf8_lossy(&output.stderr));
    let program = PathBuf::from(command.get_program());
    Err(format!("{} failed with {}", program.display(), output.status).into())
}
