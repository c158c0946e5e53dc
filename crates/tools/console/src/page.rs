//! The files of the page, and the headers that keep it to itself.

use std::io::Write;
use std::sync::OnceLock;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use web::header::{self, HeaderName, HeaderValue};
use web::{Request, Response};

use crate::error::Error;

/// Names and contents, sorted by name; `build.rs` lists them.
const FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));
/// Each file is compressed when it is first requested.
static COMPRESSED: [OnceLock<Bytes>; FILES.len()] = [const { OnceLock::new() }; FILES.len()];

const INDEX: &str = "index.html";

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    }
}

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
    let find = |name: &str| FILES.binary_search_by_key(&name, |(name, _)| *name).ok();
    let named = path.first().filter(|_| path.len() == 1).and_then(|name| find(name));
    let at = named.or_else(|| find(INDEX)).ok_or_else(|| Error::not_found("no such file"))?;
    let (name, content) = FILES[at];
    if name == INDEX {
        // A reverse proxy may have removed the start of the path, so the page's URLs are relative.
        let up = "../".repeat(request.path.matches('/').count().saturating_sub(1));
        let html = String::from_utf8_lossy(content).replace("=\"/", &format!("=\"{up}"));
        return Ok(Response::new(200, content_type(name), html));
    }
    let accepted = request.header("accept-encoding").unwrap_or_default();
    if !accepted.contains("gzip") {
        return Ok(Response::new(200, content_type(name), Bytes::from_static(content)));
    }
    let compressed = COMPRESSED[at].get_or_init(|| compress(content)).clone();
    let mut response = Response::new(200, content_type(name), compressed);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_chunk_that_is_imported_is_embedded() {
        let mut imports = 0;
        for (name, content) in
            FILES.iter().filter(|(name, _)| content_type(name).contains("script"))
        {
            let code = std::str::from_utf8(content).unwrap();
            for rest in ["from\"./", "import\"./", "import(\"./"]
                .iter()
                .flat_map(|start| code.split(start).skip(1))
            {
                let chunk = rest.split('"').next().unwrap();
                assert!(FILES.iter().any(|(known, _)| *known == chunk), "{name} imports {chunk}");
                imports += 1;
            }
        }
        assert!(imports > 10);
    }
}
