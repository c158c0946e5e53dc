//! What alerts are about, who gets them, and when nobody wants any.

use std::collections::BTreeMap;

use health::{Kind, Matcher, Problem, Severity, Team, Thresholds};
use jiff::Timestamp;
use jiff::civil::Time;
use jiff::tz::{Offset, TimeZone};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use web::client::Target as Address;
use web::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use web::{Credentials, HeaderMap};

use crate::error::Error;

/// Alerts as an operator sets them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Settings {
    /// A group is late if it has not read what was written this many seconds ago; 0 for never.
    pub(crate) lag_seconds: u64,
    /// Groups that may be late: names, or beginnings of names with a `*`.
    pub(crate) except_groups: Vec<String>,
    /// A disk is almost full with less than this percentage of free room; 0 for never.
    pub(crate) disk_percent: u8,
    /// Whether connectors may fail silently.
    pub(crate) connectors: bool,
    /// Whether to tell of brokers that are down, and of partitions without a leader or with too few
    /// copies.
    pub(crate) partitions: bool,
    pub(crate) quiet: Option<Quiet>,
    pub(crate) receivers: Vec<Receiver>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) teams: Vec<Team>,
    /// Where people open the console. Without it, notifications link to the sender's own.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) console_url: String,
}

impl Default for Settings {
    fn default() -> Self {
        let Thresholds { lag_seconds, except_groups, disk_percent, teams } = Thresholds::default();
        Self {
            lag_seconds,
            except_groups,
            disk_percent,
            connectors: true,
            partitions: true,
            quiet: None,
            receivers: Vec::new(),
            teams,
            console_url: String::new(),
        }
    }
}

/// Hours in which nothing is sent. What is wrong then is told afterwards, if it still is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Quiet {
    /// Such as `22:00`.
    pub(crate) from: String,
    pub(crate) to: String,
    /// Such as `Europe/Berlin`, `UTC` or `+01:00`.
    pub(crate) zone: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Channel {
    /// The format of Prometheus' Alertmanager, which many programs take.
    Webhook,
    Slack,
    PagerDuty,
    /// Microsoft Teams.
    Teams,
}

/// Who gets alerts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Receiver {
    /// 0 for a new one.
    #[serde(default)]
    pub(crate) id: u32,
    pub(crate) channel: Channel,
    /// Where to send them. If it is empty in a change, the address stays as it was.
    #[serde(default)]
    pub(crate) url: String,
    /// The integration key of PagerDuty; likewise.
    #[serde(default)]
    pub(crate) key: String,
    /// Their values are secrets. If they are left out in a change, they stay as they were.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) headers: Option<BTreeMap<String, String>>,
    /// Without a team or a severity, it gets every problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) team: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) severity: Option<Severity>,
}

/// PagerDuty's address for events, outside of the European Union.
pub(crate) const PAGERDUTY: &str = "https://events.pagerduty.com/v2/enqueue";
const RECEIVERS_MAX: usize = 20;
const EXCEPTIONS_MAX: usize = 1_000;
const TEXT_BYTES_MAX: usize = 2_048;
const LAG_SECONDS_MAX: u64 = 30 * 86_400;
const TEAMS_MAX: usize = 50;
const NAME_BYTES_MAX: usize = 256;
/// For a matcher, and for a receiver's headers, as JSON.
const JSON_BYTES_MAX: usize = 8_192;
/// The HTTP client sets these.
const RESERVED_HEADERS: [&str; 4] = ["host", "content-length", "transfer-encoding", "connection"];

fn require(holds: bool, otherwise: &str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::bad_request(otherwise)) }
}

pub(super) fn check_matcher(matcher: &Matcher) -> Result<(), Error> {
    if let Some(kind) = matcher.unknown_kind() {
        let message =
            format!("'{kind}' is not a kind or type of problem, such as lag or BrokerDown");
        return Err(Error::bad_request(message));
    }
    require(
        json!(matcher).to_string().len() <= JSON_BYTES_MAX,
        "the patterns are longer than 8 KiB",
    )?;
    require(
        *matcher != Matcher::default(),
        "name a subject, owner, tenant or kind; the subject * matches every problem",
    )
}

impl Receiver {
    /// Takes what is a secret from the receiver with the same id, if it is left out here.
    pub(crate) fn complete(&mut self, known: &[Self]) {
        if let Some(known) = known.iter().find(|known| self.id != 0 && known.id == self.id) {
            if self.url.is_empty() {
                self.url.clone_from(&known.url);
            }
            // A secret does not follow to another address.
            if self.key.is_empty() && self.url == known.url {
                self.key.clone_from(&known.key);
            }
            if self.headers.is_none() && self.url == known.url {
                self.headers.clone_from(&known.headers);
            }
        }
        self.headers = self.headers.take().filter(|it| !it.is_empty());
        if self.url.is_empty() && self.channel == Channel::PagerDuty {
            PAGERDUTY.clone_into(&mut self.url);
        }
    }

    /// Whether a request to one says something about the other.
    pub(super) fn is_same_endpoint(&self, other: &Self) -> bool {
        self.id == other.id
            && self.channel == other.channel
            && self.url == other.url
            && self.key == other.key
            && self.headers == other.headers
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        require(
            self.url.len().max(self.key.len()) <= TEXT_BYTES_MAX,
            "the URL or the key is too long",
        )?;
        require(
            Address::parse(&self.url).is_some(),
            "the URL is not valid; expected http://host/path or https://host/path",
        )?;
        require(
            self.channel != Channel::PagerDuty || !self.key.is_empty(),
            "PagerDuty needs the integration key of a service",
        )?;
        require(
            json!(self.headers).to_string().len() <= JSON_BYTES_MAX,
            "the headers are longer than 8 KiB",
        )?;
        self.request_headers().map(drop)
    }

    /// The URL's `user:password`, and what follows it.
    fn split_login(&self) -> Option<(&str, &str)> {
        let rest = self.url.split_once("://")?.1;
        let at = rest.split(['/', '?', '#']).next()?.rfind('@')?;
        Some((&rest[..at], &rest[at + 1..]))
    }

    /// An error quotes neither a value nor an invalid name, which may be a misplaced secret.
    pub(super) fn request_headers(&self) -> Result<HeaderMap, Error> {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        for (name, value) in self.headers.iter().flatten() {
            let (Ok(name), Ok(mut value)) =
                (HeaderName::from_bytes(name.as_bytes()), HeaderValue::from_str(value))
            else {
                return Err(Error::bad_request("the name or value of a header is not valid"));
            };
            require(
                !RESERVED_HEADERS.contains(&name.as_str()),
                &format!("the header {name} cannot be set"),
            )?;
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        if let Some((login, _)) = self.split_login() {
            let decode = |text: &str| web::url::decode(text).as_deref().unwrap_or(text).to_owned();
            let (name, password) = login.split_once(':').unwrap_or((login, ""));
            let login = Credentials { name: decode(name), password: decode(password) };
            let other = headers.insert(AUTHORIZATION, login.header());
            require(other.is_none(), "use either a login in the URL or an Authorization header")?;
        }
        Ok(headers)
    }

    /// The address without what is secret in it.
    pub(crate) fn shown(&self) -> String {
        let host = Address::parse(&self.url).map_or(String::new(), |address| address.host);
        let url = self.split_login().map_or(self.url.as_str(), |it| it.1);
        let secret = if self.key.is_empty() { url } else { self.key.as_str() };
        let end: String =
            secret.chars().rev().take(4).collect::<Vec<_>>().into_iter().rev().collect();
        format!("{host} …{end}")
    }
}

impl Settings {
    /// Completes new settings with what the old ones know, and checks them.
    pub(crate) fn complete(&mut self, known: &Self) -> Result<(), Error> {
        require(
            self.receivers.len() <= RECEIVERS_MAX && self.except_groups.len() <= EXCEPTIONS_MAX,
            &format!(
                "at most {RECEIVERS_MAX} receivers and {EXCEPTIONS_MAX} exceptions are allowed"
            ),
        )?;
        require(
            self.disk_percent <= 99 && self.lag_seconds <= LAG_SECONDS_MAX,
            "the free disk space threshold can be at most 99 %, and the lag threshold at most \
             30 days",
        )?;
        if let Some(quiet) = &self.quiet {
            quiet.read().map_err(Error::bad_request)?;
        }
        let url = &self.console_url;
        let is_plain =
            url.len() <= NAME_BYTES_MAX && !url.contains(['@', '?', '#', '|', ' ', '\n']);
        require(
            url.is_empty() || (is_plain && Address::parse(url).is_some()),
            "the console URL is not valid; expected https://host/path, without a login or query",
        )?;
        self.check_teams()?;
        let used = known.receivers.iter().chain(&self.receivers).map(|receiver| receiver.id);
        let mut next = used.max().unwrap_or(0);
        for receiver in &mut self.receivers {
            receiver.complete(&known.receivers);
            receiver.check()?;
            if receiver.id == 0 {
                next = next.saturating_add(1);
                receiver.id = next;
            }
        }
        Ok(())
    }

    fn check_teams(&self) -> Result<(), Error> {
        require(self.teams.len() <= TEAMS_MAX, &format!("at most {TEAMS_MAX} teams are allowed"))?;
        let count = |name: &str| self.teams.iter().filter(|it| it.name == name).count();
        for team in &self.teams {
            require(
                (1..=NAME_BYTES_MAX).contains(&team.name.len()),
                "a team's name is empty or too long",
            )?;
            require(count(&team.name) == 1, &format!("team {} exists already", team.name))?;
            require(
                team.lag_seconds <= Some(LAG_SECONDS_MAX),
                "the lag threshold can be at most 30 days",
            )?;
            check_matcher(&team.matcher)?;
        }
        for name in self.receivers.iter().filter_map(|it| it.team.as_deref()) {
            require(count(name) == 1, &format!("a receiver needs the team {name}"))?;
        }
        Ok(())
    }

    /// What 0.1.0 can read. It would send the wrong requests to the other receivers.
    pub(super) fn for_older_releases(&self) -> Self {
        let mut basic = Self { teams: Vec::new(), console_url: String::new(), ..self.clone() };
        basic.receivers.retain(|it| {
            it.channel != Channel::Teams
                && it.headers.is_none()
                && it.team.is_none()
                && it.severity.is_none()
        });
        basic
    }

    /// The settings without their secrets.
    pub(super) fn shown(&self) -> Value {
        let receivers = self.receivers.iter().map(|it| {
            let names = it.headers.as_ref().map(|all| all.keys().collect::<Vec<_>>());
            let mut shown = json!({"id": it.id, "channel": it.channel, "to": it.shown()});
            for (field, value) in [
                ("team", json!(it.team)),
                ("severity", json!(it.severity)),
                ("header_names", json!(names)),
            ] {
                if !value.is_null() {
                    shown[field] = value;
                }
            }
            shown
        });
        let mut shown = json!(self);
        shown["receivers"] = receivers.collect();
        shown
    }

    pub(super) fn routes(&self, problem: &Problem, to: &Receiver) -> bool {
        let team = self.teams.iter().find(|it| to.team.as_ref() == Some(&it.name));
        self.wants(problem.kind)
            && to.severity.is_none_or(|it| it == problem.severity)
            && team.is_none_or(|it| it.matcher.is_affected_by(problem))
    }

    pub(crate) fn thresholds(&self) -> Thresholds {
        let Self { lag_seconds, disk_percent, .. } = *self;
        Thresholds {
            lag_seconds,
            disk_percent,
            except_groups: self.except_groups.clone(),
            teams: self.teams.clone(),
        }
    }

    /// Whether problems of this kind are sent. They are listed either way.
    pub(crate) fn wants(&self, kind: Kind) -> bool {
        match kind {
            Kind::ConnectorFailed => self.connectors,
            Kind::BrokerDown
            | Kind::PartitionsOffline
            | Kind::PartitionsBelowMinIsr
            | Kind::PartitionsUnderReplicated => self.partitions,
            Kind::DiskOffline | Kind::DiskAlmostFull | Kind::DiskFillingUp => self.disk_percent > 0,
            Kind::GroupLate | Kind::GroupNotCommitting | Kind::LagUnknown | Kind::JobBehind => {
                self.lag_seconds > 0 || self.teams.iter().any(|it| it.lag_seconds > Some(0))
            }
            _ => kind.alerts(),
        }
    }

    pub(crate) fn is_quiet(&self, now_ms: i64) -> bool {
        self.quiet.as_ref().is_some_and(|quiet| quiet.holds(now_ms))
    }
}

/// A zone by its name, or by its distance from UTC, which needs no files.
fn zone(name: &str) -> Option<TimeZone> {
    if name == "UTC" {
        return Some(TimeZone::UTC);
    }
    let Some((hours, minutes)) = name.split_once(':') else { return TimeZone::get(name).ok() };
    let sign = if hours.starts_with('-') { -1 } else { 1 };
    let (hours, minutes): (i32, i32) = (hours.parse().ok()?, minutes.parse().ok()?);
    let seconds = hours.checked_mul(3_600)?.checked_add(sign * minutes.checked_mul(60)?)?;
    Offset::from_seconds(seconds).ok().map(Offset::to_time_zone)
}

impl Quiet {
    fn read(&self) -> Result<(Time, Time, TimeZone), String> {
        let time = |text: &str| {
            let time = Time::strptime("%H:%M", text);
            time.map_err(|_| format!("'{text}' is not a valid time; expected HH:MM, such as 22:00"))
        };
        let zone = zone(&self.zone).ok_or_else(|| {
            let name = &self.zone;
            format!("unknown time zone '{name}' on this host; use an offset such as +01:00")
        })?;
        Ok((time(&self.from)?, time(&self.to)?, zone))
    }

    fn holds(&self, now_ms: i64) -> bool {
        let (Ok((from, to, zone)), Ok(now)) = (self.read(), Timestamp::from_millisecond(now_ms))
        else {
            return false;
        };
        let now = now.to_zoned_datetime(zone).time();
        if from <= to { from <= now && now < to } else { from <= now || now < to }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn webhook(id: u32, url: &str) -> Receiver {
        serde_json::from_value(json!({"id": id, "channel": "webhook", "url": url})).unwrap()
    }

    #[test]
    fn quiet_hours_may_go_over_midnight() {
        let quiet = |from: &str, to: &str| Quiet {
            from: from.to_owned(),
            to: to.to_owned(),
            zone: "UTC".to_owned(),
        };
        let hours = |quiet: Quiet| -> Vec<i64> {
            (0..24).filter(|hour| quiet.holds(hour * 3_600_000)).collect()
        };
        assert_eq!(hours(quiet("22:00", "02:30")), [0, 1, 2, 22, 23]);
        assert_eq!(hours(quiet("09:00", "11:00")), [9, 10]);
        let elsewhere = Quiet { zone: "-05:30".to_owned(), ..quiet("09:00", "11:00") };
        assert_eq!(hours(elsewhere), [15, 16]);
        assert!(quiet("9 pm", "11:00").read().is_err());
        let nowhere = Quiet { zone: "Nowhere/Else".to_owned(), ..quiet("09:00", "11:00") };
        assert!(nowhere.read().unwrap_err().contains("Nowhere/Else"));
    }

    #[test]
    fn secrets_stay_where_they_are() {
        let known = Settings {
            receivers: vec![webhook(3, "https://a.example/s3cret")],
            ..Settings::default()
        };
        let receivers = vec![webhook(3, ""), webhook(0, "http://b.example/")];
        let mut new = Settings { receivers, ..Settings::default() };
        new.complete(&known).unwrap();
        assert_eq!(new.receivers[0], known.receivers[0]);
        assert_eq!(new.receivers[1].id, 4);
        assert_eq!(new.receivers[0].shown(), "a.example …cret");
        for wrong in [webhook(0, ""), webhook(0, "file:///etc/passwd"), webhook(9, "")] {
            let mut new = Settings { receivers: vec![wrong], ..Settings::default() };
            assert!(new.complete(&known).is_err());
        }
    }

    #[test]
    fn rules_ask_what_the_settings_say() {
        let settings = Settings { disk_percent: 0, ..Settings::default() };
        let text = health::prometheus::exported_rules(&|kind| settings.wants(kind));
        assert!(!text.contains("Disk") && text.contains("PartitionsWithoutLeader"));
        assert!(text.contains("alert: GroupLate\n") && text.contains("\"consumergroup\""));
    }

    #[test]
    fn groups_are_excepted_by_the_beginning_of_their_names() {
        let names = ["test-*".to_owned(), "old".to_owned()];
        let settings = Settings { except_groups: names.to_vec(), ..Settings::default() };
        let excepted = ["test-1", "old", "older", "my-test-1"]
            .map(|group| settings.thresholds().excepts(group));
        assert_eq!(excepted, [true, true, false, false]);
    }
}
