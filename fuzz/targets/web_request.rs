//! Paths, queries and credentials of HTTP requests, as text from any client.

#![cfg_attr(not(test), no_main)]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use web::url::{Query, encode, segments};
use web::{HeaderMap, Method, Request, header};

// A path, a query and an `Authorization` header, each ended by a zero byte.
fuzz_target!(|data: &[u8]| {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let mut parts = text.splitn(3, '\0');
    let mut next = || parts.next().unwrap_or_default();
    let (path, query, authorization) = (next(), next(), next());
    if let Some(read) = segments(path) {
        let written: Vec<String> = read.iter().map(|segment| encode(segment)).collect();
        assert_eq!(segments(&format!("/{}/", written.join("/"))), Some(read));
    }
    if let Some(query) = Query::read(query) {
        let _ = query.get("subject");
    }
    let mut headers = HeaderMap::new();
    let Ok(value) = authorization.parse() else { return };
    headers.insert(header::AUTHORIZATION, value);
    let (path, query, body) = (path.to_owned(), query.to_owned(), Bytes::new().into());
    let mut request = Request { method: Method::GET, path, query, headers, body };
    if let Some(user) = request.credentials() {
        request.headers.insert(header::AUTHORIZATION, user.header());
        assert_eq!(request.credentials(), Some(user));
    }
});
