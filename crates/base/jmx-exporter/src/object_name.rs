//! The names of MBeans and their patterns, as `javax.management.ObjectName` has them.

pub(crate) struct ObjectName {
    pub(crate) domain: String,
    /// In the order of the name. A quoted value keeps its quotes.
    pub(crate) properties: Vec<(String, String)>,
    /// Whether the pattern has `*` in place of a property.
    allows_more: bool,
}

impl ObjectName {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = if text.is_empty() { "*:*" } else { text };
        let (domain, list) = text.split_once(':')?;
        let (mut is_quoted, mut is_escaped) = (false, false);
        let is_separator = |next: char| {
            is_quoted ^= next == '"' && !is_escaped;
            is_escaped = next == '\\' && !is_escaped;
            next == ',' && !is_quoted
        };
        let (mut properties, mut allows_more) = (Vec::new(), false);
        for property in list.split_terminator(is_separator) {
            if property == "*" {
                allows_more = true;
            } else {
                let (key, value) = property.split_once('=')?;
                properties.push((key.to_owned(), value.to_owned()));
            }
        }
        Some(Self { domain: domain.to_owned(), properties, allows_more })
    }

    /// Whether this pattern selects a bean.
    pub(crate) fn matches(&self, bean: &Self) -> bool {
        is_match(&self.domain, &bean.domain)
            && (self.allows_more || self.properties.len() == bean.properties.len())
            && self.properties.iter().all(|(key, pattern)| {
                bean.properties.iter().any(|it| it.0 == *key && is_match(pattern, &it.1))
            })
    }

    pub(crate) fn is_same(&self, bean: &Self) -> bool {
        self.domain == bean.domain
            && !self.allows_more
            && self.properties.len() == bean.properties.len()
            && self.properties.iter().all(|it| bean.properties.contains(it))
    }

    /// The start of the text that rules match: `domain<key=value, key=value><>`.
    pub(crate) fn matched_text(&self) -> String {
        let properties: Vec<_> =
            self.properties.iter().map(|(key, value)| format!("{key}={value}")).collect();
        format!("{}<{}><>", self.domain, properties.join(", "))
    }
}

/// Quotes a value where Kafka's `Sanitizer.jmxSanitize` does.
pub(crate) fn sanitize(value: &str) -> String {
    if value.chars().all(|it| it.is_ascii_alphanumeric() || "_-%. \t".contains(it)) {
        return value.to_owned();
    }
    format!("\"{}\"", metrics::escape(value).replace('*', "\\*").replace('?', "\\?"))
}

/// Matches the wildcards `*` and `?`.
fn is_match(pattern: &str, text: &str) -> bool {
    let (mut pattern, mut text) = (pattern.chars(), text.chars());
    // The positions after the last `*`.
    let mut retry = None;
    loop {
        let wanted = pattern.next();
        if wanted == Some('*') {
            retry = Some((pattern.clone(), text.clone()));
            continue;
        }
        match (wanted, text.next()) {
            (_, None) => return wanted.is_none(),
            (Some(wanted), Some(found)) if wanted == '?' || wanted == found => {}
            _ => {
                let Some((after, rest)) = &mut retry else { return false };
                rest.next();
                (pattern, text) = (after.clone(), rest.clone());
            }
        }
    }
}
