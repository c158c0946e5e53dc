//! Transcripts of HTTP: a request begins with `> `, the lines after it are its body, and the answer
//! is what follows, in lines that begin with `< `. `UPDATE=1` writes the answers anew.

use web::{Body, Handler, Method, Request, header};

/// Answers one request of a transcript as `status body`. After the path may stand a media type, or
/// `all` for a client of the registry that takes unknown properties.
pub(crate) async fn ask(handler: &(impl Handler + ?Sized), line: &str, body: &str) -> String {
    let mut words = line.split(' ');
    let method = words.next().expect("a method").parse::<Method>().expect("a method");
    let target = words.next().expect("a path");
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut headers = web::HeaderMap::new();
    match words.next() {
        None => {}
        Some("all") => {
            let name = header::HeaderName::from_static("confluent-accept-unknown-properties");
            headers.insert(name, "true".parse().expect("a value"));
        }
        Some(media) => {
            headers.insert(header::CONTENT_TYPE, media.parse().expect("a media type"));
            headers.insert(header::ACCEPT, media.parse().expect("a media type"));
        }
    }
    headers.insert(header::HOST, "proxy".parse().expect("a value"));
    let body = bytes::Bytes::copy_from_slice(body.as_bytes());
    let request = Request {
        method,
        path: path.to_owned(),
        query: query.to_owned(),
        headers,
        body: body.into(),
    };
    let response = handler.answer(request).await;
    let body = match response.body {
        Body::Full(body) => body.to_vec(),
        Body::Stream(mut pieces) => {
            let mut body = Vec::new();
            while let Some(piece) = pieces.next().await {
                body.extend_from_slice(&piece);
            }
            body
        }
    };
    format!("{} {}", response.status, String::from_utf8_lossy(&body)).trim_end().to_owned()
}

/// Plays a transcript; `answer` gets a request, without `> `, and its body.
pub(crate) async fn play(
    transcript: &str,
    mut answer: impl AsyncFnMut(&str, &str) -> String,
) -> String {
    let mut played = String::new();
    for part in transcript.split("\n\n") {
        let mut lines = part.lines().filter(|line| !line.starts_with("< ")).peekable();
        while let Some(comment) = lines.next_if(|line| !line.starts_with("> ")) {
            played += &format!("{comment}\n");
        }
        if let Some(request) = lines.next() {
            let body = lines.collect::<Vec<_>>().join("\n");
            played += &format!("{request}\n");
            if !body.is_empty() {
                played += &format!("{body}\n");
            }
            for line in answer(request.trim_start_matches("> "), &body).await.lines() {
                played += &format!("< {line}\n");
            }
        }
        played += "\n";
    }
    played.trim_end().to_owned() + "\n"
}

/// Compares what `play` makes of a transcript in `tests` with it.
pub(crate) fn check(name: &str, play: impl Fn(&str) -> String) {
    let path = format!("{}/tests/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let transcript = std::fs::read_to_string(&path).expect("a transcript");
    let played = play(&transcript);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, played).expect("a transcript");
        return;
    }
    for (line, (played, expected)) in played.lines().zip(transcript.lines()).enumerate() {
        assert_eq!(played, expected, "{name}.txt:{}", line + 1);
    }
    assert_eq!(played, transcript);
}
