//! Named services: addresses and passwords that the operator declares once, and to which connectors
//! refer by name.
//!
//! `services=main,files` names them. `services.main.from=DATABASE_URL` takes a service from that
//! variable of the environment, and `services.main.url=postgres://…` says it in place. `AWS` takes the
//! variables that begin with `AWS_`. A connector writes `${service:main:host}`, or names the service
//! in its setting `service`, which fills what it leaves out. Nothing else of the environment can be
//! read that way.

use std::collections::BTreeMap;

use connector::{SettingError, Settings};
use serde::Serialize;

use crate::Properties;

/// The variables of the environment, as a function for tests.
pub(crate) type Variable<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Services by name, each with its details by name: `url`, `host`, `port`, `user`, `password`,
/// `database` and others.
#[derive(Clone, Default)]
pub(crate) struct Services(BTreeMap<String, BTreeMap<&'static str, String>>);

/// What may be shown of a service: no user, password, token or URL.
#[derive(Debug, Serialize)]
pub(crate) struct Summary<'a> {
    name: &'a str,
    /// The scheme of its URL, or `aws`.
    kind: &'a str,
    /// The connector settings that it fills.
    settings: Vec<&'static str>,
}

/// Variables of Amazon's tools, and the details that they are.
const AWS: &[(&str, &str)] = &[
    ("AWS_ACCESS_KEY_ID", "user"),
    ("AWS_SECRET_ACCESS_KEY", "password"),
    ("AWS_SESSION_TOKEN", "token"),
    ("AWS_REGION", "region"),
    ("AWS_DEFAULT_REGION", "region"),
    ("AWS_ENDPOINT_URL_S3", "url"),
    ("AWS_ENDPOINT_URL", "url"),
    ("AWS_S3_BUCKET", "bucket"),
];

/// Settings of connectors that a service can fill, and from which detail.
const FILLED: &[(&str, &str)] = &[
    ("aws.access.key.id", "user"),
    ("aws.s3.bucket.name", "bucket"),
    ("aws.s3.endpoint", "url"),
    ("aws.s3.region", "region"),
    ("aws.secret.access.key", "password"),
    ("connection.password", "password"),
    ("connection.uri", "url"),
    ("connection.url", "jdbc"),
    ("connection.user", "user"),
    ("connection.username", "user"),
    ("database", "database"),
    ("database.dbname", "database"),
    ("database.hostname", "host"),
    ("database.password", "password"),
    ("database.port", "port"),
    ("database.user", "user"),
    ("hostname", "host"),
    ("password", "password"),
    ("port", "port"),
    ("s3.bucket.name", "bucket"),
    ("s3.region", "region"),
    ("store.url", "url"),
    ("username", "user"),
];

impl Services {
    /// Reads `services` and what belongs to it.
    ///
    /// # Errors
    /// A service says nothing of itself, or its variable is missing.
    pub(crate) fn new(worker: &Settings, variable: Variable<'_>) -> Result<Self, SettingError> {
        let names = worker.given("services").unwrap_or_default().split(',').map(str::trim);
        let mut services = BTreeMap::new();
        for name in names.filter(|name| !name.is_empty()) {
            let from = format!("services.{name}.from");
            let details = match (worker.given(&format!("services.{name}.url")), worker.given(&from))
            {
                (Some(url), _) => of_url(url.trim()),
                (None, Some("AWS")) => of_aws(variable),
                (None, Some(source)) => {
                    let url = variable(source.trim());
                    let missing = || {
                        SettingError::new(
                            &from,
                            format!("environment variable {source} is not set"),
                        )
                    };
                    of_url(url.ok_or_else(missing)?.trim())
                }
                (None, None) => {
                    let reason = format!("is missing, and so is services.{name}.url");
                    return Err(SettingError::new(from, reason));
                }
            };
            services.insert(name.to_owned(), details);
        }
        Ok(Services(services))
    }

    pub(crate) fn summaries(&self) -> Vec<Summary<'_>> {
        let summaries = self.0.iter().map(|(name, details)| {
            let filled = FILLED.iter().filter(|(_, detail)| details.contains_key(detail));
            let kind = details.get("kind").map_or("", String::as_str);
            Summary { name, kind, settings: filled.map(|(setting, _)| *setting).collect() }
        });
        summaries.collect()
    }

    /// A detail of a service, for `${service:NAME:DETAIL}`.
    pub(crate) fn detail(&self, name: &str, detail: &str) -> Result<String, String> {
        let service = self.0.get(name).ok_or_else(|| {
            let known: Vec<&str> = self.0.keys().map(String::as_str).collect();
            format!("unknown service {name}; declared services: {}", known.join(", "))
        })?;
        let found = service.get(detail).cloned();
        found.ok_or_else(|| format!("the service {name} has no {detail}"))
    }

    /// Adds what the service of a connector knows and its settings leave out, as far as the
    /// connector has such settings.
    pub(crate) fn fill(
        &self,
        settings: &Properties,
        has_setting: impl Fn(&str) -> bool,
    ) -> Result<Properties, String> {
        let mut filled = settings.clone();
        let Some(name) = settings.get("service") else { return Ok(filled) };
        self.detail(name, "url").or_else(|_| self.detail(name, "user"))?;
        for (setting, detail) in FILLED {
            if has_setting(setting)
                && !settings.contains_key(*setting)
                && let Ok(value) = self.detail(name, detail)
            {
                filled.insert((*setting).to_owned(), value);
            }
        }
        Ok(filled)
    }
}

fn of_aws(variable: Variable<'_>) -> BTreeMap<&'static str, String> {
    let mut details = BTreeMap::from([("kind", "aws".to_owned())]);
    for (name, detail) in AWS {
        if let Some(value) = variable(name) {
            details.entry(*detail).or_insert(value);
        }
    }
    details
}

/// Takes `scheme://user:password@host:port/database?more` apart.
fn of_url(url: &str) -> BTreeMap<&'static str, String> {
    let mut details = BTreeMap::from([("url", url.to_owned())]);
    let Some((scheme, rest)) = url.split_once("://") else { return details };
    if scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'+') {
        details.insert("kind", scheme.to_owned());
    }
    let (address, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (login, address) =
        address.rsplit_once('@').map_or(("", address), |(login, at)| (login, at));
    let decoded = |text: &str| {
        web::url::decode(text).map_or_else(|| text.to_owned(), std::borrow::Cow::into_owned)
    };
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (database, query) = path.split_once('?').unwrap_or((path, ""));
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => (host, port),
        _ => (address, ""),
    };
    let (driver, default_port) = match scheme {
        "postgres" | "postgresql" => ("postgresql", "5432"),
        "mysql" => ("mysql", "3306"),
        "mariadb" => ("mariadb", "3306"),
        other => (other, ""),
    };
    let port = if port.is_empty() { default_port } else { port };
    let query = if query.is_empty() { String::new() } else { format!("?{query}") };
    if !default_port.is_empty() {
        details.insert("jdbc", format!("jdbc:{driver}://{host}:{port}/{database}{query}"));
    }
    for (detail, value) in [
        ("host", host),
        ("port", port),
        ("user", user),
        ("password", password),
        ("database", database),
    ] {
        if !value.is_empty() {
            details.insert(detail, decoded(value));
        }
    }
    details
}

#[cfg(test)]
mod tests {
    use super::*;

    fn services(settings: &[(&str, &str)]) -> Result<Services, SettingError> {
        let values = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let variable = |name: &str| match name {
            "DATABASE_URL" => Some("postgres://app:s%40cret@db/shop?sslmode=require".to_owned()),
            "AWS_ACCESS_KEY_ID" => Some("key".to_owned()),
            "HOME" => Some("/root".to_owned()),
            _ => None,
        };
        Services::new(&Settings::from(values.collect::<BTreeMap<_, _>>()), &variable)
    }

    #[test]
    fn connectors_get_what_the_operator_declares() {
        let declared = [
            ("services", "main, files"),
            ("services.main.from", "DATABASE_URL"),
            ("services.files.from", "AWS"),
        ];
        let services = services(&declared).expect("they are declared");
        assert_eq!(services.detail("main", "password").as_deref(), Ok("s@cret"));
        assert_eq!(services.detail("main", "port").as_deref(), Ok("5432"));
        let jdbc = "jdbc:postgresql://db:5432/shop?sslmode=require";
        assert_eq!(services.detail("main", "jdbc").as_deref(), Ok(jdbc));
        assert_eq!(services.detail("files", "user").as_deref(), Ok("key"));
        assert!(services.detail("HOME", "url").is_err() && services.detail("main", "x").is_err());
        let given = [("service", "main"), ("database.user", "cdc")];
        let given: Properties =
            given.map(|(n, v)| (n.to_owned(), v.to_owned())).into_iter().collect();
        let filled = services.fill(&given, |name| name.starts_with("database."));
        let filled = filled.expect("the service is there");
        assert_eq!(filled["database.user"], "cdc");
        assert_eq!((&*filled["database.hostname"], &*filled["database.dbname"]), ("db", "shop"));
        assert!(!filled.contains_key("connection.url"));
    }

    #[test]
    fn a_summary_has_only_names() {
        let services = services(&[("services", "main"), ("services.main.from", "DATABASE_URL")]);
        let json = serde_json::json!(services.expect("it is declared").summaries());
        assert_eq!((&json[0]["name"], &json[0]["kind"]), (&"main".into(), &"postgres".into()));
        let text = json.to_string();
        assert!(text.contains("database.password") && !text.contains("s3.region"), "{text}");
        assert!(
            ["@cret", "%40", "app", "shop"].iter().all(|detail| !text.contains(detail)),
            "{text}"
        );
    }

    #[test]
    fn a_missing_variable_is_named() {
        let error = services(&[("services", "x"), ("services.x.from", "MISSING")]).err();
        let text = "services.x.from: environment variable MISSING is not set";
        assert_eq!(error.expect("it is missing").to_string(), text);
        assert!(services(&[("services", "x")]).is_err());
    }
}
