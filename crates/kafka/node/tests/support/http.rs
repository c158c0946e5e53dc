//! Pages of a node.

use std::net::SocketAddr;

use bytes::BytesMut;
use env::Env;

/// What a page answers: its status and its body.
pub(crate) async fn get(env: &Env, address: SocketAddr, path: &str) -> (u16, String) {
    let socket = env.network().connect(address).await.expect("a connection");
    let (mut reader, mut writer) = socket.split();
    let request = format!("GET {path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n");
    writer.write_all(request.as_bytes()).await.expect("room for a request");
    let mut answer = BytesMut::new();
    loop {
        answer.reserve(1 << 16);
        if reader.read(&mut answer).await.expect("an answer") == 0 {
            break;
        }
    }
    let answer = String::from_utf8(answer.to_vec()).expect("text");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
    let is_chunked = head.to_ascii_lowercase().contains("transfer-encoding: chunked");
    (status, if is_chunked { unchunk(body) } else { body.to_owned() })
}

fn unchunk(mut body: &str) -> String {
    let mut text = String::new();
    while let Some((size, rest)) = body.split_once("\r\n") {
        let size = usize::from_str_radix(size, 16).expect("a size");
        text.push_str(&rest[..size]);
        body = rest[size..].strip_prefix("\r\n").expect("the end of a chunk");
    }
    text
}
