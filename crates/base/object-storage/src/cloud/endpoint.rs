//! Builds the URLs of endpoints.

use std::net::{Ipv4Addr, Ipv6Addr};

use super::AzureSecret;

/// Returns a URL without a trailing slash. With `subdomain`, that comes before the host.
///
/// # Errors
/// The scheme or the host is not valid. The text continues the name of a setting.
pub fn endpoint(
    scheme: &str,
    subdomain: Option<&str>,
    host: &str,
    port: Option<u16>,
    path: &str,
) -> Result<String, String> {
    if !matches!(scheme, "http" | "https") {
        return Err("must start with http:// or https://".to_owned());
    }
    let host = host.trim_matches(['[', ']']).to_ascii_lowercase();
    let host = match subdomain {
        Some(subdomain) => format!("{subdomain}.{host}"),
        None => host,
    };
    // `object_store` panics on a URL that it cannot parse.
    let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        && !host.contains("xn--")
        && host.trim_end_matches('.').rsplit('.').next().is_some_and(|last| {
            !last.starts_with("0x") && !last.bytes().all(|byte| byte.is_ascii_digit())
        });
    let host = match host.parse::<Ipv6Addr>() {
        Ok(address) => format!("[{address}]"),
        Err(_) if is_name || host.parse::<Ipv4Addr>().is_ok() => host,
        Err(_) => return Err(format!("gives the invalid host name {host:?}")),
    };
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    let path = web::url::encode_but(path.trim_end_matches('/'), b"/%");
    Ok(format!("{scheme}://{host}{port}{path}"))
}

/// The regional endpoint of an AWS service.
pub fn amazon(service: &str, region: &str) -> String {
    let ending = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://{service}.{region}.amazonaws.com{ending}")
}

/// What an Azure connection string says.
pub struct AzureConnection<'a> {
    pub account: &'a str,
    pub secret: AzureSecret,
    /// A URL that has not been checked.
    pub server: String,
    /// What comes before the host of `server`.
    pub subdomain: Option<&'a str>,
}

impl<'a> AzureConnection<'a> {
    /// # Errors
    /// What the text lacks.
    pub fn parse(text: &'a str) -> Result<Self, &'static str> {
        let get = |name: &str| {
            let mut pairs = text.split(';').filter_map(|pair| pair.trim().split_once('='));
            pairs.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
        };
        let account = get("AccountName");
        let secret = match (account.and_then(|_| get("AccountKey")), get("SharedAccessSignature")) {
            (Some(key), _) => AzureSecret::AccountKey(key.to_owned()),
            (None, Some(token)) => AzureSecret::SharedAccessSignature(token.to_owned()),
            (None, None) => {
                return Err("needs AccountName and AccountKey, or SharedAccessSignature");
            }
        };
        let (server, subdomain) = match (get("BlobEndpoint"), account) {
            (Some(url), _) => (url.to_owned(), None),
            (None, Some(_)) => {
                let scheme = get("DefaultEndpointsProtocol").unwrap_or("https");
                let suffix = get("EndpointSuffix").unwrap_or("core.windows.net");
                (format!("{scheme}://blob.{suffix}"), account)
            }
            (None, None) => return Err("needs BlobEndpoint or AccountName"),
        };
        // A shared access signature does not depend on the name.
        Ok(AzureConnection { account: account.unwrap_or("unnamed"), secret, server, subdomain })
    }
}
