//! The container images of `xtask image`, compressed and named for a release.

use std::fs::File;
use std::process::Command;

use super::{Stage, VERSION, binary, build, files, prebuilt};
use crate::{Outcome, image};

pub(super) fn broker(stage: &Stage) -> Outcome {
    pack(stage, "ottla", &["--ottla", &stage.binary().to_string_lossy()])
}

pub(super) fn operator(stage: &Stage) -> Outcome {
    let platform = stage.platform();
    let path = prebuilt("OTTLA_OPERATOR")
        .map_or_else(|| build("ottla-operator", &["--features", "kubernetes"], platform), Ok)?;
    if binary::inspect(&path)?.platform != platform {
        return Err(format!("{} is not for {}", path.display(), platform.triple).into());
    }
    pack(stage, "ottla-operator", &["--operator", &path.to_string_lossy()])
}

fn pack(stage: &Stage, name: &str, inputs: &[&str]) -> Outcome {
    let directory = stage.path("images");
    let out = directory.display().to_string();
    let arguments =
        ["--only", name, "--out", out.as_str()].into_iter().chain(inputs.iter().copied());
    image::run(&arguments.map(str::to_owned).collect::<Vec<_>>())?;
    let archive = File::open(directory.join(format!("{name}.tar")))?;
    let packed =
        stage.finished().join(format!("{name}-{VERSION}-{}.image.tar.gz", stage.platform()));
    files::run(Command::new("gzip").arg("-n").stdin(archive).stdout(File::create(packed)?))
}
