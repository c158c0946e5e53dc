//! `ottla start --secure`: what it writes, that it stays, and that other nodes can join.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::process::{BINARY, Process};
use socket2::{Domain, Socket, Type};

const FILES: [&str; 3] = ["client.properties", "node.properties", "node.pem"];

/// Runs a command for the user at this home; returns its output and whether it went well.
fn ottla(home: &Path, words: &[&str]) -> (bool, String) {
    let mut command = Command::new(BINARY);
    command.args(words).env("HOME", home).env_remove("XDG_DATA_HOME").env_remove("OTTLA_SERVER");
    let output = command.stdin(Stdio::null()).output().expect("an answer");
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

fn contents(home: &Path) -> [Vec<u8>; 3] {
    FILES.map(|name| {
        let path = home.join(".local/share/ottla").join(name);
        let mode = std::fs::metadata(&path).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
        std::fs::read(path).expect("a file")
    })
}

/// Returns a port for clients and sockets that keep it and the next one, the controller's, for the
/// node: a program may listen on them, but no connection gets them while the node is stopped.
fn kept_ports() -> (u16, [Socket; 2]) {
    let bound = |port: u16| {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], port)).into())?;
        let address = socket.local_addr()?.as_socket().expect("an address");
        std::io::Result::Ok((address.port(), socket))
    };
    let mut refused = Vec::new();
    loop {
        let (port, first) = bound(0).expect("a port");
        if let Some(Ok((_, second))) = port.checked_add(1).map(bound) {
            return (port, [first, second]);
        }
        refused.push(first);
        assert!(refused.len() < 1_000, "no two free ports in a row");
    }
}

#[test]
fn a_node_becomes_secure_and_stays_so_and_others_join() {
    let (port, _kept) = kept_ports();
    let server = format!("127.0.0.1:{port}");
    let node = Process::start_at_home("secure-1", &["start", "--listen", &server]);
    let created = ottla(&node.folder, &["topic", "create", "orders", "--server", &server]);
    assert!(created.0, "{}", created.1);
    // The directory began without the flag.
    let words = ["start", "--secure", "--listen", &server];
    let node = Process::restart_at_home(node.stop(), &words);
    let before = contents(&node.folder);
    let (is_fine, topics) = ottla(&node.folder, &["topic"]);
    assert!(is_fine && topics.contains("orders"), "{topics}");
    let (is_fine, refused) = ottla(&node.folder, &["topic", "--server", &server]);
    assert!(!is_fine, "nobody gets in without TLS and a login: {refused}");
    // Without the flag it stays so, and nothing changes.
    let node = Process::restart_at_home(node.stop(), &["start", "--listen", &server]);
    assert!(before == contents(&node.folder), "a second start changes files");
    let invitation = node.folder.join(".local/share/ottla/node.properties");
    let words = ["start", "--join", &invitation.to_string_lossy(), "--listen", "127.0.0.1:0"];
    let _other = Process::start_at_home("secure-2", &words);
    let (is_fine, nodes) = ottla(&node.folder, &["cluster", "--format", "json"]);
    assert!(is_fine && nodes.matches("\"broker\"").count() == 2, "{nodes}");
}
