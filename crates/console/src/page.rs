//! The files of the page, and the headers that keep it to itself.

use std::io::Write;
use std::sync::OnceLock;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use web::header::{self, HeaderName, HeaderValue};
use web::{Request, Response};

use crate::error::Error;

struct File {
    path: &'static str,
    content_type: &'static str,
    content: &'static [u8],
    /// The same, compressed when it is first asked for.
    compressed: OnceLock<Bytes>,
}

const fn new(path: &'static str, content_type: &'static str, content: &'static [u8]) -> File {
    File { path, content_type, content, compressed: OnceLock::new() }
}

static FILES: [File; 4] = [
    new("index.html", "text/html; charset=utf-8", include_bytes!("../page/index.html")),
    new("app.js", "text/javascript; charset=utf-8", include_bytes!("../page/app.js")),
    new("app.css", "text/css; charset=utf-8", include_bytes!("../page/app.css")),
    new("icon.svg", "image/svg+xml", include_bytes!("../page/icon.svg")),
];

/// The page runs only its own code, and talks only to the server it came from.
const PROTECTION: [(HeaderName, &str); 5] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];

/// The file of a path. Every state of the page has a path of its own, which begins with the page
/// itself.
pub(crate) fn file(path: &[String], request: &Request) -> Result<Response, Error> {
    if !matches!(request.method.as_str(), "GET" | "HEAD") {
        return Err(Error::new(405, "method not allowed; this path supports GET"));
    }
    let named = path.first().filter(|_| path.len() == 1);
    let file = named.and_then(|name| FILES.iter().find(|file| file.path == name));
    let file = file.unwrap_or(&FILES[0]);
    let accepted = request.header("accept-encoding").unwrap_or_default();
    if !accepted.contains("gzip") {
        return Ok(Response::new(200, file.content_type, Bytes::from_static(file.content)));
    }
    let compressed = file.compressed.get_or_init(|| compress(file.content)).clone();
    let mut response = Response::new(200, file.content_type, compressed);
    response.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    Ok(response)
}

fn compress(content: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    // Writing to memory does not fail.
    let _ = encoder.write_all(content);
    encoder.finish().unwrap_or_default().into()
}

pub(crate) fn protect(response: &mut Response) {
    for (name, value) in PROTECTION {
        response.headers.insert(name, HeaderValue::from_static(value));
    }
}
