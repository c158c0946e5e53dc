//! Pages of a node.

use std::net::SocketAddr;

use bytes::BytesMut;
use env::Env;

/// What a page answers: its status and its body.
pub(crate) async fn get(env: &Env, address: SocketAddr, path: &str) -> (u16, String) {
    let (head, body) = get_with(env, address, path, "").await;
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
    (status, String::from_utf8(body).expect("text"))
}

/// The head in lower case and the body of the answer to a request with further header lines.
pub(crate) async fn get_with(
    env: &Env,
    address: SocketAddr,
    path: &str,
    headers: &str,
) -> (String, Vec<u8>) {
    let socket = env.network().connect(address).await.expect("a connection");
    let (mut reader, mut writer) = socket.split();
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: node\r\n{headers}Connection: close\r\n\r\n");
    writer.write_all(request.as_bytes()).await.expect("room for a request");
    let mut answer = BytesMut::new();
    loop {
        answer.reserve(1 << 16);
        if reader.read(&mut answer).await.expect("an answer") == 0 {
            break;
        }
    }
    let (head, body) = split(&answer, b"\r\n\r\n").expect("a head");
    let head = head.to_ascii_lowercase();
    let is_chunked = head.contains("transfer-encoding: chunked");
    (head, if is_chunked { unchunk(body) } else { body.to_vec() })
}

/// The text before the first `separator`, and the bytes after it.
fn split<'a>(bytes: &'a [u8], separator: &[u8]) -> Option<(&'a str, &'a [u8])> {
    let at = bytes.windows(separator.len()).position(|it| it == separator)?;
    Some((str::from_utf8(&bytes[..at]).expect("text"), &bytes[at + separator.len()..]))
}

fn unchunk(mut body: &[u8]) -> Vec<u8> {
    let mut whole = Vec::new();
    while let Some((size, rest)) = split(body, b"\r\n") {
        let size = usize::from_str_radix(size, 16).expect("a size");
        whole.extend(&rest[..size]);
        body = rest[size..].strip_prefix(b"\r\n").expect("the end of a chunk");
    }
    whole
}
