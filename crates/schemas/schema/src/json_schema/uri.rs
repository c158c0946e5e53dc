//! Schema URIs: relative ones are resolved against the base URI of the enclosing schema.

/// Resolves a reference against a base URI, and keeps the fragment.
pub(super) fn join(base: &str, reference: &str) -> String {
    let base = base.split('#').next().unwrap_or_default();
    if reference.is_empty() || reference.starts_with('#') {
        return format!("{base}{reference}");
    }
    if has_scheme(reference) {
        return reference.to_owned();
    }
    if let Some((scheme, _)) = base.split_once("//").filter(|_| reference.starts_with("//")) {
        return format!("{scheme}{reference}");
    }
    let (start, path) = split_path(base);
    let path = if path.is_empty() && !start.is_empty() { "/" } else { path };
    let (reference, fragment) = match reference.split_once('#') {
        Some((path, fragment)) => (path, format!("#{fragment}")),
        None => (reference, String::new()),
    };
    let path = match (reference.starts_with('/'), path.rsplit_once('/')) {
        (false, Some((folder, _))) => format!("{folder}/{reference}"),
        _ => reference.to_owned(),
    };
    format!("{start}{}{fragment}", without_dots(&path))
}

fn has_scheme(uri: &str) -> bool {
    let scheme = uri.split(['/', '?', '#']).next().and_then(|start| start.split_once(':'));
    scheme.is_some_and(|(scheme, _)| {
        scheme.starts_with(|c: char| c.is_ascii_alphabetic())
            && scheme.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'))
    })
}

/// Scheme and host, and the path after them.
fn split_path(uri: &str) -> (&str, &str) {
    let host = uri.find("://").map(|at| at + 3);
    let path = host.map_or(Some(0), |host| uri[host..].find('/').map(|at| host + at));
    uri.split_at(path.unwrap_or(uri.len()))
}

fn without_dots(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "." => {}
            ".." if parts.last().is_some_and(|last| !last.is_empty() && *last != "..") => {
                parts.pop();
            }
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

/// Decodes percent-encoding.
pub(super) fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        let digits = after.get(..2).filter(|_| byte == b'%');
        let digits = digits.and_then(|digits| std::str::from_utf8(digits).ok());
        match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(decoded) => {
                bytes.push(decoded);
                rest = &after[2..];
            }
            None => {
                bytes.push(byte);
                rest = after;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::join;

    #[test]
    fn references_are_joined_with_their_base() {
        let cases = [
            ("http://a.b/c/d.json", "e.json#/x", "http://a.b/c/e.json#/x"),
            ("http://a.b/c/d.json#old", "#/x", "http://a.b/c/d.json#/x"),
            ("http://a.b/c/d.json", "/e", "http://a.b/e"),
            ("http://a.b/c/d.json", "../e", "http://a.b/e"),
            ("http://a.b", "urn:x:y", "urn:x:y"),
            ("", "./e.json", "e.json"),
            ("", "e.json", "e.json"),
        ];
        for (base, reference, expected) in cases {
            assert_eq!(join(base, reference), expected, "{base} {reference}");
        }
    }
}
