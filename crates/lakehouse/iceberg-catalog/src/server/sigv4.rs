//! Verifies AWS Signature Version 4 on a request without a body.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{HMAC_SHA256, Key, Tag};
use sorting::SharedSort as _;
use web::Request;
use web::url::{decode, encode, encode_but};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// As in S3.
const SKEW_MS_MAX: u64 = 15 * 60_000;

pub(super) fn hmac(key: &[u8], data: &[u8]) -> Tag {
    aws_lc_rs::hmac::sign(&Key::new(HMAC_SHA256, key), data)
}

pub(super) fn sha256(text: &str) -> String {
    hex::encode(digest(&SHA256, text.as_bytes()))
}

pub(super) fn verify(request: &Request, secret: &str, now_ms: i64) -> Result<(), &'static str> {
    let date = request.header("x-amz-date").unwrap_or_default();
    check_signature(request, secret, date)
        .ok_or("the signature does not match; a proxy must keep the Host header")?;
    match date.parse::<jiff::Timestamp>() {
        Ok(time) if time.as_millisecond().abs_diff(now_ms) <= SKEW_MS_MAX => Ok(()),
        _ => Err("the request's time differs from the server's by more than 15 minutes"),
    }
}

fn check_signature(request: &Request, secret: &str, date: &str) -> Option<()> {
    let fields = request.header("authorization")?.strip_prefix(ALGORITHM)?;
    let field = |name: &str| fields.split(',').find_map(|it| it.trim().strip_prefix(name));
    let (_, scope) = field("Credential=")?.split_once('/')?;
    let mut key = format!("AWS4{secret}").into_bytes();
    for part in scope.splitn(4, '/') {
        key = hmac(&key, part.as_bytes()).as_ref().to_vec();
    }
    let hash = sha256(&canonical_request(request, field("SignedHeaders=")?)?);
    let signed = format!("{ALGORITHM}\n{date}\n{scope}\n{hash}");
    let signature = hex::decode(field("Signature=")?).ok()?;
    aws_lc_rs::hmac::verify(&Key::new(HMAC_SHA256, &key), signed.as_bytes(), &signature).ok()
}

fn canonical_request(request: &Request, signed_headers: &str) -> Option<String> {
    let mut query = Vec::new();
    for pair in request.query.split('&').filter(|it| !it.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        query.push([encode(&decode(name)?), encode(&decode(value)?)]);
    }
    query.shared_sort();
    let query = Vec::from_iter(query.iter().map(|pair| pair.join("="))).join("&");
    let mut lines =
        vec![request.method.to_string(), encode_but(&decode(&request.path)?, b"/"), query];
    // The limit keeps a name that is repeated from multiplying its value.
    for name in signed_headers.splitn(32, ';') {
        let value = Vec::from_iter(request.header(name)?.split_whitespace()).join(" ");
        lines.push(format!("{name}:{value}"));
    }
    let payload = request.header("x-amz-content-sha256").map_or_else(|| sha256(""), str::to_owned);
    Some(format!("{}\n\n{signed_headers}\n{payload}", lines.join("\n")))
}
