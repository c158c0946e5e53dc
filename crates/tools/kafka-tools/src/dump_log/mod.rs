//! `kafka-dump-log`: shows the files of a log directory.

mod decoder;
mod index;
pub(crate) mod remote;
mod segment;

use std::collections::BTreeMap;

use env::Env;

use crate::error::Error;
use crate::options::{Given, Options, Refusal, Spec, Takes, flag, value};
use crate::terminal::Terminal;

use decoder::Decoder;

pub(crate) use segment::Batches;

pub(crate) const OPTIONS: Options = Options {
    about: "This tool helps to parse a log file and dump its contents to the console, useful for debugging a seemingly corrupt log segment.",
    example: "kafka-dump-log --files orders-0/00000000000000000000.log --print-data-log",
    specs: &[
        flag("cluster-metadata-decoder", "Decode records of __cluster_metadata."),
        flag(
            "deep-iteration",
            "Print records as well as batches. Implied by --print-data-log and the decoders.",
        ),
        value(
            "files",
            "String: file1, file2, ...",
            "REQUIRED: A comma-separated list of files to dump.",
        ),
        flag(
            "index-sanity-check",
            "Only run the index sanity check that a broker runs at startup.",
        ),
        Spec {
            name: "key-decoder-class",
            takes: Takes::Optionally("String"),
            doc: "The key decoder class; only the default is supported. (default: \
                 org.apache.kafka.tools.api.StringDecoder)",
        },
        value("max-bytes", "Integer: size", "The maximum bytes to read from a log file."),
        value(
            "max-message-size",
            "Integer: size",
            "The maximum batch size in bytes. (default: 5242880)",
        ),
        flag("offsets-decoder", "Decode records of __consumer_offsets."),
        flag("print-data-log", "Print keys and values. Implied by the decoders."),
        flag("remote-log-metadata-decoder", "Decode records of __remote_log_metadata."),
        flag("share-group-state-decoder", "Decode records of __share_group_state."),
        flag("skip-record-metadata", "Print keys and values without record metadata."),
        flag("transaction-log-decoder", "Decode records of __transaction_state."),
        Spec {
            name: "value-decoder-class",
            takes: Takes::Optionally("String"),
            doc: "The value decoder class; only the default is supported. (default: \
                 org.apache.kafka.tools.api.StringDecoder)",
        },
        flag("verify-index-only", "Verify indexes against the log without printing them."),
    ],
    required: &[],
    refusal: Refusal::Alone,
};

/// The errors found in files, by file. They are printed at the end.
#[derive(Default)]
struct Problems {
    mismatches: BTreeMap<String, Vec<(i64, i64)>>,
    timestamps: BTreeMap<String, Vec<(i64, i64)>>,
    out_of_order: BTreeMap<String, Vec<(i64, i64)>>,
    not_found: BTreeMap<String, Vec<(i64, i64)>>,
    gaps: BTreeMap<String, Vec<(i64, i64)>>,
}

/// The data that all functions of this tool need.
struct Context<'a> {
    env: &'a Env,
    given: &'a Given,
    terminal: &'a mut Terminal,
    decoder: Decoder,
    problems: Problems,
}

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    given.require(&["files"])?;
    let decoder = Decoder::of(given)?;
    let mut context = Context { env, given, terminal, decoder, problems: Problems::default() };
    for list in given.all("files") {
        for path in list.split(',').map(str::trim) {
            context.terminal.print(format!("Dumping {path}"))?;
            dump(&mut context, path)?;
        }
    }
    tell(&mut context);
    Ok(())
}

fn dump(context: &mut Context<'_>, path: &str) -> Result<(), Error> {
    let name = path.rsplit('/').next().unwrap_or(path);
    match name.rsplit_once('.').map(|(_, suffix)| suffix) {
        Some("log" | "checkpoint") => segment::dump(context, path, name),
        Some("index") => index::offsets(context, path, name),
        Some("timeindex") => index::timestamps(context, path, name),
        Some("snapshot") => index::producers(context, path),
        Some("txnindex") => index::transactions(context, path),
        _ => {
            context.terminal.print_error(format!("Ignoring unknown file {path}"));
            Ok(())
        }
    }
}

fn tell(context: &mut Context<'_>) {
    let problems = std::mem::take(&mut context.problems);
    let mut print = |line: String| context.terminal.print_error(line);
    for (file, found) in problems.mismatches {
        print(format!("Mismatches in :{file}"));
        for (index, log) in found.iter().rev() {
            print(format!("  Index offset: {index}, log offset: {log}"));
        }
    }
    for (file, found) in problems.timestamps {
        print(format!("Found timestamp mismatch in :{file}"));
        for (index, log) in found {
            print(format!("  Index timestamp: {index}, log timestamp: {log}"));
        }
    }
    for (file, found) in problems.out_of_order {
        print(format!("Found out of order timestamp in :{file}"));
        for (index, before) in found {
            print(format!("  Index timestamp: {index}, Previously indexed timestamp: {before}"));
        }
    }
    for (_, found) in problems.not_found {
        print("The following indexed offsets are not found in the log.".to_owned());
        for (index, log) in found {
            print(format!("Indexed offset: {index}, found log offset: {log}"));
        }
    }
    for (file, found) in problems.gaps {
        print(format!("Non-consecutive offsets in {file}"));
        for (first, second) in found.iter().rev() {
            print(format!("  {first} is followed by {second}"));
        }
    }
}

fn cannot_read(path: &str) -> impl Fn(std::io::Error) -> Error {
    let path = path.to_owned();
    move |error| Error::File { path: path.clone(), reason: error.to_string() }
}

fn unreadable(path: &str, reason: impl std::fmt::Display) -> Error {
    Error::File { path: path.to_owned(), reason: reason.to_string() }
}
