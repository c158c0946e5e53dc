//! An unpacked archive, with the nodes that run on it and a receiver for their webhooks.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;

use crate::process::BINARY;

pub(super) fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").join(name)
}

/// The nodes are killed when it is dropped. The directory stays after a failure, for its logs.
pub(super) struct Site {
    directory: PathBuf,
    receiver: SocketAddr,
    nodes: Vec<Child>,
}

impl Site {
    pub(super) fn unpack(release: &str, purpose: &str) -> Self {
        let name = format!("release-{release}-{purpose}");
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir_all(&directory).expect("a directory");
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(fixture(release).join("archive.tar.gz")).current_dir(&directory);
        assert!(tar.status().expect("tar runs").success(), "the archive of {release} is damaged");

        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let receiver = listener.local_addr().expect("an address");
        let mut log = File::create(directory.join("received.txt")).expect("a file");
        thread::spawn(move || {
            for connection in listener.incoming().flatten() {
                // A node sends a failed request again.
                let _ = receive(&connection, &mut log);
            }
        });
        Self { directory, receiver, nodes: Vec::new() }
    }

    fn bash(&self, command: &str) -> Command {
        let mut bash = Command::new("bash");
        bash.args(["-c", &format!("source \"$0\"\n{command}")]).arg(fixture("commands.sh"));
        // The user's variables could name another cluster, or a proxy.
        bash.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        bash.env("HOME", &self.directory).env("OTTLA", BINARY);
        bash.env("HOST", "127.0.0.1").env("RECEIVER", self.receiver.to_string());
        bash.current_dir(&self.directory).stdin(Stdio::null());
        bash
    }

    /// Starts a node, and saves the line with its addresses as `NAME.out`.
    pub(super) fn start(&mut self, name: &str, command: &str) {
        let log = self.directory.join(format!("{name}.log"));
        let mut bash = self.bash(command);
        bash.stdout(Stdio::piped()).stderr(File::create(&log).expect("a log"));
        let node = self.nodes.push_mut(bash.spawn().expect("bash runs"));
        let mut line = String::new();
        let output = node.stdout.as_mut().expect("a pipe");
        BufReader::new(output).read_line(&mut line).expect("an output");
        assert!(!line.is_empty(), "{command}: {}", fs::read_to_string(log).expect("a log"));
        fs::write(self.directory.join(format!("{name}.out")), line).expect("a file");
    }

    /// Runs a command of `commands.sh`, and returns its output.
    pub(super) fn run(&self, command: &str) -> io::Result<String> {
        let output = self.bash(command).output()?;
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(format!("{}\n{printed}{errors}", output.status)));
        }
        Ok(printed)
    }

    /// Returns the node's first warnings and errors.
    pub(super) fn warnings(&self) -> String {
        let path = self.directory.join("node.log");
        let log = fs::read_to_string(&path).expect("a log");
        let lines = log.lines().filter(|line| line.contains(" WARN ") || line.contains(" ERROR "));
        format!("{}:\n{}", path.display(), lines.take(30).collect::<Vec<_>>().join("\n"))
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
        if !thread::panicking() {
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

/// Accepts a request as the nodes' HTTP proxy, and logs its URL, `Authorization` header and body.
fn receive(mut connection: &TcpStream, log: &mut File) -> io::Result<()> {
    let mut reader = BufReader::new(connection);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let header = |wanted: &str| {
        let mut headers = head.iter().filter_map(|line| line.split_once(": "));
        headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map_or("", |(_, value)| value)
    };
    let url = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
    let length = header("Content-Length").parse().map_err(io::Error::other)?;
    let body = io::read_to_string(reader.take(length))?;
    log.write_all(format!("{url} {} {body}\n", header("Authorization")).as_bytes())?;
    connection.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
}
