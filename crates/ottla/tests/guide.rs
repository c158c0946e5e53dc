//! The guide, the README and the reference of commands say what works: their `sh` blocks are run against a node, and print the
//! lines of the `text` block that follows.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::process::{BINARY, Process};

/// Between the outputs of two blocks.
const MARK: &str = "==== block ";

/// A node for one page, and others of its cluster or of another, which run until this is dropped.
struct Node(Process, Vec<Process>);

impl Node {
    fn start(page: &str) -> Self {
        let name = format!("guide-{page}");
        let more = match page {
            "security-encryption" => {
                format!("encryption.key.file={}/{name}/ottla.keys\n", env!("CARGO_TARGET_TMPDIR"))
            }
            _ if page.contains("sql") || ["README", "quickstart"].contains(&page) => {
                "ksql.listeners=http://127.0.0.1:0\n".to_owned()
            }
            _ => String::new(),
        };
        Self::with(Process::start_with(&name, &more), Vec::new())
    }

    fn with(node: Process, others: Vec<Process>) -> Self {
        std::fs::create_dir(node.folder.join("tools")).expect("a folder");
        Self(node, others)
    }

    /// Starts three nodes without authentication, with the commands of their page.
    fn start_three(text: &str) -> Self {
        let command = |flag: &str| {
            let mut lines = text.lines().filter(|line| line.starts_with("ottla start"));
            let found = lines.find(|line| line.contains(flag) && line.ends_with("--insecure"));
            found.expect("a command").split_whitespace().skip(1).collect::<Vec<_>>()
        };
        let first: Vec<_> = command("--listen")
            .into_iter()
            .map(|word| if word == "0.0.0.0:9092" { "127.0.0.1:0" } else { word })
            .collect();
        let first = Process::start_without_file("guide-three-1", &first);
        let server = format!("127.0.0.1:{}", first.port);
        let ottla = |words: &[&str]| {
            let mut command = Command::new(BINARY);
            let output = command.args(words).args(["--server", &server]).output();
            String::from_utf8_lossy(&output.expect("an answer").stdout).into_owned()
        };
        // The page creates this topic before the other nodes join.
        ottla(&["topic", "create", "orders", "--replicas", "1"]);
        let mut others = Vec::new();
        for name in ["guide-three-2", "guide-three-3"] {
            let known = others.last().unwrap_or(&first).port;
            let address = format!("127.0.0.1:{known}");
            let words = command("--join").into_iter();
            let words = words.map(|word| if word == "kafka1:9092" { &*address } else { word });
            let words: Vec<_> = words.chain(["--listen", "127.0.0.1:0"]).collect();
            others.push(Process::start_without_file(name, &words));
        }
        let began = std::time::Instant::now();
        while ottla(&["cluster"]).matches(" voter ").count() < 2 {
            assert!(began.elapsed().as_secs() < 60, "{}", ottla(&["cluster"]));
        }
        Self::with(first, others)
    }

    /// Starts a node with the command of the page on security, on a port of its own.
    fn start_secure(text: &str) -> Self {
        let command = text.lines().find(|line| line.starts_with("ottla start")).expect("a command");
        let words = command.split_whitespace().skip(1).chain(["--listen", "127.0.0.1:0"]);
        let node = Process::start_at_home("guide-secure", &words.collect::<Vec<_>>());
        Self::with(node, Vec::new())
    }

    /// Runs blocks as one script, so that one may build on another. Gives the output of each.
    fn run(&self, blocks: &[Block]) -> Vec<String> {
        let tools = self.0.folder.join("tools");
        let link = |name: &str| {
            std::os::unix::fs::symlink(BINARY, tools.join(name)).expect("a link");
        };
        link("ottla");
        kafka_tools::tools().for_each(|name| link(&format!("{name}.sh")));
        let mut script = String::from("set -e -o pipefail\n");
        for (index, block) in blocks.iter().enumerate() {
            let _ = writeln!(script, "echo '{MARK}{index}'\n{}", block.commands);
        }
        // A secure node says itself where it is.
        let is_secure = self.0.folder.join(".local/share/ottla/client.properties").exists();
        let server = (!is_secure).then(|| format!("127.0.0.1:{}", self.0.port));
        let script = script.replace("localhost:9093", &format!("127.0.0.1:{}", self.0.port));
        let script = script.replace("localhost:9092", &format!("127.0.0.1:{}", self.0.port));
        let other = format!("127.0.0.1:{}", self.1.first().map_or(0, |other| other.port));
        let script = script.replace("primary:9092", &other).replace("old-kafka:9092", &other);
        let schemas = format!("127.0.0.1:{}", self.0.schemas_port);
        let script = script.replace("localhost:8081", &schemas);
        let rest = format!("127.0.0.1:{}", self.0.rest_port);
        let script = script.replace("localhost:8082", &rest);
        let console = format!("127.0.0.1:{}", self.0.console_port);
        let script = script.replace("localhost:8080", &console);
        let path = std::env::var("PATH").unwrap_or_default();
        let output = Command::new("bash")
            .args(["-c", &script])
            .current_dir(&self.0.folder)
            .env_remove("OTTLA_SERVER")
            .envs(server.map(|server| ("OTTLA_SERVER", server)))
            .envs(self.0.sql_port.map(|port| ("OTTLA_SQL_URL", format!("127.0.0.1:{port}"))))
            .env("HOME", &self.0.folder)
            .env_remove("XDG_DATA_HOME")
            .env("PATH", format!("{}:{path}", tools.display()))
            .stdin(Stdio::null())
            .output()
            .expect("bash");
        let out = String::from_utf8_lossy(&output.stdout).into_owned();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{out}\n{errors}");
        out.split(MARK).skip(1).map(str::to_owned).collect()
    }
}

/// Commands of a page, and lines that they print.
#[derive(Debug, Default)]
struct Block {
    commands: String,
    prints: Vec<String>,
}

fn blocks(page: &str) -> Vec<Block> {
    let mut blocks: Vec<Block> = Vec::new();
    let mut inside: Option<&str> = None;
    for line in page.lines() {
        match (inside, line.strip_prefix("```")) {
            (None, Some(kind)) => {
                inside = Some(kind);
                if kind == "sh" {
                    blocks.push(Block::default());
                }
            }
            (Some(_), Some(_)) => inside = None,
            (Some("sh"), None) => {
                if let Some(block) = blocks.last_mut() {
                    block.commands.push_str(line);
                    block.commands.push('\n');
                }
            }
            (Some("text"), None) => {
                if let Some(block) = blocks.last_mut() {
                    block.prints.push(line.to_owned());
                }
            }
            (Some(_) | None, None) => {}
        }
    }
    blocks
}

/// Returns the files below a directory.
fn pages_in(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("a directory");
    let paths = entries.map(|entry| entry.expect("a page").path());
    paths.flat_map(|path| if path.is_dir() { pages_in(&path) } else { vec![path] }).collect()
}

/// Returns `cluster` for the guide's `cluster/README.md`, `cluster-scaling` for its
/// `cluster/scaling.md`, and the file's stem for a page outside the guide.
fn page_name(page: &Path, guide: &Path) -> String {
    let page = page.with_extension("");
    let name = page.strip_prefix(guide).ok().map(Path::as_os_str).or_else(|| page.file_name());
    name.expect("a name").to_string_lossy().trim_end_matches("/README").replace('/', "-")
}

#[test]
fn commands_of_the_guide_work() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let guide = root.join("docs/guide");
    let mut pages = pages_in(&guide);
    pages.extend(pages_in(&root.join("docs/reference")));
    pages.push(root.join("README.md"));
    pages.sort();
    let read = |name| std::fs::read_to_string(guide.join(name)).expect("a page");
    for page in pages {
        let text = std::fs::read_to_string(&page).expect("a page");
        let blocks = blocks(&text);
        if blocks.is_empty() {
            continue;
        }
        let name = page_name(&page, &guide);
        let node = match &*name {
            "cluster" | "cluster-scaling" | "cluster-upgrades" => {
                Node::start_three(&read("cluster/README.md"))
            }
            "security"
            | "security-authorization"
            | "security-revoking-access"
            | "security-roles"
            | "security-service-accounts"
            | "tenants"
            | "tenants-services" => Node::start_secure(&read("security/README.md")),
            "mirroring" | "migration-by-mirror" => {
                let start = |side| Process::start_with(&format!("guide-{name}-{side}"), "");
                Node::with(start("mirror"), vec![start("source")])
            }
            name => Node::start(name),
        };
        let outputs = node.run(&blocks);
        assert_eq!(outputs.len(), blocks.len(), "{name}");
        for (block, output) in blocks.iter().zip(outputs) {
            for line in &block.prints {
                let is_there = output.lines().any(|printed| printed == line);
                assert!(is_there, "{name}: {line} is not in\n{output}");
            }
        }
    }
}
