//! `image`: builds the container images of `ottla` and `ottla-operator` without a container engine.
//!
//! Each is one file in `target/image`, which is both an OCI image layout and an archive for
//! `docker load`. The same inputs give the same bytes. It needs GNU tar, `sha256sum`, `strip`,
//! `ldd` and a static BusyBox.

use std::error::Error;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::{Outcome, interop, workspace};

const USAGE: &str = "usage: cargo xtask image [--only ottla|ottla-operator] [--tag TAG] \
    [--ottla BINARY] [--operator BINARY] [--busybox BINARY] [--out DIRECTORY]";
const USER: u32 = 1000;
/// The directories that `deploy/container/root.sh` gives to the image's user.
const USER_DIRECTORIES: &[&str] =
    &["./bitnami", "./mnt/shared", "./opt/kafka/config", "./var/lib/kafka"];

#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    only: Option<String>,
    tag: Option<String>,
    ottla: Option<String>,
    operator: Option<String>,
    busybox: Option<String>,
    out: Option<String>,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self, String> {
        let mut options = Self::default();
        for pair in arguments.chunks(2) {
            let [name, value] = pair else { return Err(USAGE.to_owned()) };
            let slot = match (name.as_str(), value.as_str()) {
                ("--only", "ottla" | "ottla-operator") => &mut options.only,
                ("--tag", tag) if is_tag(tag) => &mut options.tag,
                ("--tag", tag) => return Err(format!("{tag:?} is not a valid image tag")),
                ("--ottla", _) => &mut options.ottla,
                ("--operator", _) => &mut options.operator,
                ("--busybox", _) => &mut options.busybox,
                ("--out", _) => &mut options.out,
                _ => return Err(USAGE.to_owned()),
            };
            *slot = Some(value.clone());
        }
        Ok(options)
    }

    fn wants(&self, image: &str) -> bool {
        self.only.as_deref().is_none_or(|only| only == image)
    }
}

fn is_tag(tag: &str) -> bool {
    (1..=128).contains(&tag.len())
        && !tag.starts_with(['.', '-'])
        && tag.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
}

pub(crate) fn run(arguments: &[String]) -> Outcome {
    let options = Options::parse(arguments)?;
    let out =
        options.out.as_ref().map_or_else(|| workspace::root().join("target/image"), Into::into);
    let tag = options.tag.as_deref().unwrap_or(env!("CARGO_PKG_VERSION"));
    if options.wants("ottla") {
        let busybox = options.busybox.as_deref().unwrap_or("/bin/busybox");
        if !Path::new(busybox).is_file() {
            return Err(
                format!("{busybox} is missing: install busybox-static, or pass --busybox").into()
            );
        }
        let binary =
            options.ottla.as_ref().map_or_else(|| interop::build(true), |it| Ok(it.into()))?;
        let image = Image::new(&out, "ottla")?;
        let stripped = image.scratch.join("ottla");
        strip(&binary, &stripped)?;
        let mut script = Command::new("sh");
        script.args(["-c", "umask 022 && exec \"$@\"", "sh"]);
        script.arg(workspace::root().join("deploy/container/root.sh"));
        workspace::output(script.arg(&stripped).arg(busybox).arg(image.root()))?;
        image.add_libraries(&binary)?;
        image.add_libraries(Path::new(busybox))?;
        image.finish(tag, USER_DIRECTORIES, broker_config())?;
    }
    if options.wants("ottla-operator") {
        let binary = options.operator.as_ref().map_or_else(build_operator, |it| Ok(it.into()))?;
        let image = Image::new(&out, "ottla-operator")?;
        strip(&binary, &image.place(Path::new("/usr/bin/ottla-operator"))?)?;
        image.add_libraries(&binary)?;
        image.finish(tag, &[], json!({ "Entrypoint": ["/usr/bin/ottla-operator"] }))?;
    }
    Ok(())
}

/// What `deploy/container/Containerfile` declares.
fn broker_config() -> Value {
    json!({
        "Env": ["PATH=/opt/kafka/bin:/usr/bin:/bin"],
        "Cmd": ["/etc/kafka/docker/run"],
        "ExposedPorts": { "9092/tcp": {}, "9404/tcp": {} },
        "Volumes": { "/etc/kafka/secrets": {}, "/var/lib/kafka/data": {}, "/mnt/shared/config": {} },
    })
}

/// Builds the operator and returns its path.
fn build_operator() -> Result<PathBuf, Box<dyn Error>> {
    let mut cargo = workspace::cargo();
    cargo.args(["build", "--quiet", "--package", "ottla-operator", "--features", "kubernetes"]);
    if !cargo.arg("--release").status()?.success() {
        return Err("ottla-operator does not build".into());
    }
    let target = std::env::var_os("CARGO_TARGET_DIR").map(PathBuf::from);
    let target = target.unwrap_or_else(|| workspace::root().join("target"));
    Ok(target.join("release/ottla-operator"))
}

fn strip(binary: &Path, target: &Path) -> Outcome {
    workspace::output(Command::new("strip").arg("-o").arg(target).arg(binary))?;
    Ok(fs::set_permissions(target, fs::Permissions::from_mode(0o755))?)
}

/// Returns the files in the output of `ldd`.
fn libraries(listing: &str) -> Result<Vec<&Path>, String> {
    if let Some(line) = listing.lines().find(|line| line.contains("not found")) {
        return Err(format!("a shared library is missing: {}", line.trim()));
    }
    Ok(listing.split_whitespace().filter(|word| word.starts_with('/')).map(Path::new).collect())
}

/// An image of one layer, while it is assembled.
struct Image {
    name: &'static str,
    scratch: PathBuf,
    archive: PathBuf,
}

impl Image {
    fn new(out: &Path, name: &'static str) -> Result<Self, Box<dyn Error>> {
        let scratch = out.join(format!("{name}.tmp"));
        if scratch.exists() {
            fs::remove_dir_all(&scratch)?;
        }
        fs::create_dir_all(scratch.join("layout/blobs/sha256"))?;
        fs::create_dir_all(scratch.join("root"))?;
        Ok(Self { name, scratch, archive: out.join(format!("{name}.tar")) })
    }

    fn root(&self) -> PathBuf {
        self.scratch.join("root")
    }

    /// Returns where a file of the image goes, and creates its directory.
    fn place(&self, path: &Path) -> Result<PathBuf, Box<dyn Error>> {
        let target = self.root().join(path.strip_prefix("/")?);
        fs::create_dir_all(target.parent().ok_or("a file needs a directory")?)?;
        Ok(target)
    }

    /// Copies the shared libraries of a binary from this host. A static binary has none.
    fn add_libraries(&self, binary: &Path) -> Outcome {
        let listing = Command::new("ldd").arg(binary).output()?.stdout;
        for library in libraries(&String::from_utf8(listing)?)? {
            fs::copy(library, self.place(library)?)?;
        }
        Ok(())
    }

    /// Moves a file into the layout's blobs, and returns its descriptor.
    fn add_blob(&self, file: &Path, media_type: &str) -> Result<Value, Box<dyn Error>> {
        let sum = workspace::output(Command::new("sha256sum").stdin(fs::File::open(file)?))?;
        let sum = sum.split(' ').next().unwrap_or_default();
        let size = fs::metadata(file)?.len();
        fs::rename(file, self.scratch.join("layout/blobs/sha256").join(sum))?;
        let media_type = format!("application/vnd.oci.image.{media_type}");
        Ok(json!({ "mediaType": media_type, "digest": format!("sha256:{sum}"), "size": size }))
    }

    fn add_json(&self, value: &Value, media_type: &str) -> Result<Value, Box<dyn Error>> {
        let file = self.scratch.join("blob");
        fs::write(&file, value.to_string())?;
        self.add_blob(&file, media_type)
    }

    /// Packs the root. Owners are set in the archive, so that building needs no privileges.
    fn add_layer(&self, user_directories: &[&str]) -> Result<Value, Box<dyn Error>> {
        let layer = self.scratch.join("layer");
        let excluded = user_directories.iter().map(|directory| format!("--exclude={directory}"));
        workspace::output(tar("--create", &layer, &self.root(), 0).args(excluded).arg("."))?;
        if !user_directories.is_empty() {
            workspace::output(tar("--append", &layer, &self.root(), USER).args(user_directories))?;
        }
        self.add_blob(&layer, "layer.v1.tar")
    }

    fn finish(self, tag: &str, user_directories: &[&str], mut config: Value) -> Outcome {
        let layer = self.add_layer(user_directories)?;
        config["User"] = format!("{USER}:{USER}").into();
        config["StopSignal"] = "SIGTERM".into();
        let architecture = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        let rootfs = json!({ "type": "layers", "diff_ids": [layer["digest"]] });
        let config = json!({ "architecture": architecture, "os": "linux", "config": config, "rootfs": rootfs });
        let config = self.add_json(&config, "config.v1+json")?;
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": config,
            "layers": [layer],
        });
        let mut manifest = self.add_json(&manifest, "manifest.v1+json")?;
        let reference = format!("{}:{tag}", self.name);
        manifest["annotations"] = json!({
            "org.opencontainers.image.ref.name": reference,
            // containerd finds an image only under the long form of its name.
            "io.containerd.image.name": format!("docker.io/library/{reference}"),
        });
        let path = |blob: &Value| {
            format!("blobs/{}", blob["digest"].as_str().unwrap_or_default().replace(':', "/"))
        };
        let docker =
            json!({ "Config": path(&config), "RepoTags": [reference], "Layers": [path(&layer)] });
        let files = [
            ("oci-layout", json!({ "imageLayoutVersion": "1.0.0" })),
            ("index.json", json!({ "schemaVersion": 2, "manifests": [manifest] })),
            ("manifest.json", json!([docker])),
        ];
        let layout = self.scratch.join("layout");
        for (name, content) in &files {
            fs::write(layout.join(name), content.to_string())?;
        }
        let names = files.iter().map(|(name, _)| name);
        workspace::output(tar("--create", &self.archive, &layout, 0).args(names).arg("blobs"))?;
        fs::remove_dir_all(&self.scratch)?;
        println!("{reference} is in {}", self.archive.display());
        Ok(())
    }
}

/// Returns a tar command whose output does not depend on the time, the user or the umask.
fn tar(action: &str, archive: &Path, directory: &Path, owner: u32) -> Command {
    let mut tar = Command::new("tar");
    tar.args([action, "--format=gnu", "--sort=name", "--mtime=@0", "--mode=a+rX"]);
    tar.args(["--numeric-owner", "--group=0", &format!("--owner={owner}")]);
    tar.arg("--file").arg(archive).arg("--directory").arg(directory);
    tar
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        Options::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn options_are_checked() {
        let options = parse("--only ottla --tag 1.2_a-b").expect("valid options");
        assert!(options.wants("ottla") && !options.wants("ottla-operator"));
        for line in ["--tag", "--tag a/b", "--tag -a", "--only kafka", "--push yes"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    /// A chart cannot read files outside its directory, so it has a copy of the rules.
    #[test]
    fn the_chart_follows_the_project() {
        let read = |path: &str| fs::read_to_string(workspace::root().join(path)).expect("a file");
        let is_current =
            read("deploy/helm/ottla/files/rules.yml") == read("deploy/prometheus/rules.yml");
        assert!(is_current, "run: cp deploy/prometheus/rules.yml deploy/helm/ottla/files");
        let default_tag = format!("\nappVersion: {}\n", env!("CARGO_PKG_VERSION"));
        assert!(read("deploy/helm/ottla/Chart.yaml").contains(&default_tag));
    }

    #[test]
    fn libraries_are_read_from_ldd() {
        let listing =
            "\tlinux-vdso.so.1 (0x1)\n\tlibc.so.6 => /lib/libc.so.6 (0x2)\n\t/lib64/ld.so (0x3)\n";
        assert_eq!(
            libraries(listing),
            Ok(vec![Path::new("/lib/libc.so.6"), Path::new("/lib64/ld.so")])
        );
        assert!(libraries("\tlibz.so.1 => not found\n").is_err());
    }
}
