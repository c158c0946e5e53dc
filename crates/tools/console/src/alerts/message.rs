//! Alerts as their receivers read them. Names and causes are users' text, and never become markup.

use health::Resource;
use serde_json::{Value, json};

use super::cut;
use super::events::Event;
use super::settings::{Channel, Receiver};
use crate::words::count;

/// Slack takes 50 blocks, and an event has two.
const EVENTS_MAX: usize = 20;
/// Slack takes 3,000 characters in a section.
const TEXT_BYTES_MAX: usize = 2_000;
/// The body has each text twice, and Slack splits a `text` of more than 4,000 characters.
const SLACK_BYTES_MAX: usize = 7_000;
/// Teams takes 28 KB, and may count them in UTF-16.
const TEAMS_BYTES_MAX: usize = 13_000;
/// For PagerDuty's `dedup_key` and `source`.
const NAME_BYTES_MAX: usize = 255;
const PATH_BYTES_MAX: usize = 800;
const AFFECTED_MAX: usize = 50;

/// The cluster that sends.
pub(super) struct Origin<'a> {
    /// Receivers match events by it, so a new name resolves the old alerts.
    pub(super) id: &'a str,
    pub(super) name: &'a str,
    /// The console's, or empty.
    pub(super) url: &'a str,
    pub(super) now_ms: i64,
}

impl Origin<'_> {
    fn link(&self, event: &Event) -> Option<String> {
        let path = event.problem.as_ref().map(|it| it.link.as_str());
        let path = path.filter(|it| it.len() <= PATH_BYTES_MAX).unwrap_or("/alerts");
        (!self.url.is_empty()).then(|| format!("{}{path}", self.url))
    }

    fn short_name(&self) -> &str {
        if self.name.is_empty() { "kafka" } else { cut(self.name, NAME_BYTES_MAX) }
    }

    fn heading(&self, events: &[Event]) -> String {
        let title = match events.iter().filter(|it| it.problem.is_some()).count() {
            0 => format!("{} resolved", count(events.len(), "problem is", "problems are")),
            firing => count(firing, "problem", "problems"),
        };
        format!("{title} in Kafka cluster {}", self.short_name())
    }
}

/// How many of the events fit in the first request, and its body.
pub(super) fn first(
    to: &Receiver,
    origin: &Origin<'_>,
    events: &[Event],
) -> Option<(usize, String)> {
    let most = if to.channel == Channel::PagerDuty { 1 } else { EVENTS_MAX };
    (1..=events.len().min(most)).rev().find_map(|taken| {
        let (body, bytes_max) = match to.channel {
            Channel::Slack => (slack(origin, &events[..taken]), SLACK_BYTES_MAX),
            Channel::Teams => (teams(origin, &events[..taken]), TEAMS_BYTES_MAX),
            Channel::PagerDuty => (pager_duty(&to.key, origin, &events[0]), usize::MAX),
            Channel::Webhook => (alertmanager(origin, &events[..taken]), usize::MAX),
        };
        let body = body.to_string();
        (taken == 1 || body.len() <= bytes_max).then_some((taken, body))
    })
}

fn one_line(text: &str) -> String {
    cut(text, TEXT_BYTES_MAX).replace(char::is_control, " ")
}

fn line(event: &Event) -> String {
    let title = &event.alert.title;
    one_line(&match &event.problem {
        Some(it) if it.is_error() => format!("🔴 {title}. {}", it.description()),
        Some(it) => format!("🟠 {title}. {}", it.description()),
        None => format!("✅ Resolved: {title}"),
    })
}

/// Slack reads these three characters as links and mentions.
fn escaped(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    cut(&text, TEXT_BYTES_MAX).to_owned()
}

fn slack(origin: &Origin<'_>, events: &[Event]) -> Value {
    let section = |text: &str| json!({"type": "section", "text": {"type": "plain_text", "text": text, "emoji": false}});
    let heading = escaped(&origin.heading(events));
    let mut blocks = vec![section(&heading)];
    // For push notifications, and for servers that imitate Slack without its blocks.
    let mut lines = vec![heading];
    for event in events {
        let text = escaped(&line(event));
        blocks.push(section(&text));
        lines.push(text);
        if let Some(link) = origin.link(event).as_deref().map(escaped) {
            let text = format!("<{link}|Open in the console>");
            blocks.push(json!({"type": "context", "elements": [{"type": "mrkdwn", "text": text}]}));
            lines.push(link);
        }
    }
    json!({"text": lines.join("\n"), "mrkdwn": false, "unfurl_links": false, "blocks": blocks})
}

/// An Adaptive Card. Unlike a `TextBlock`, a `TextRun` has no Markdown.
fn teams(origin: &Origin<'_>, events: &[Event]) -> Value {
    let block = |run: Value| json!({"type": "RichTextBlock", "inlines": [run]});
    let heading = json!({"type": "TextRun", "text": origin.heading(events), "weight": "Bolder"});
    let mut body = vec![block(heading)];
    for event in events {
        body.push(block(json!({"type": "TextRun", "text": line(event)})));
        if let Some(link) = origin.link(event) {
            let open =
                json!({"type": "Action.OpenUrl", "title": "Open in the console", "url": link});
            body.push(json!({"type": "ActionSet", "actions": [open]}));
        }
    }
    let card = json!({"type": "AdaptiveCard", "version": "1.2", "body": body});
    json!({
        "type": "message",
        "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}],
    })
}

fn annotations(event: &Event) -> Value {
    let mut all = json!({"summary": event.alert.title});
    let Some(problem) = &event.problem else { return all };
    all["type"] = json!(problem.kind);
    let affected = problem.affects.iter().rev().take(AFFECTED_MAX).map(Resource::describe);
    for (name, text) in [
        ("description", Some(problem.description())),
        ("cause", problem.cause.clone()),
        ("affects", Some(affected.collect::<Vec<_>>().join(", "))),
        ("owner", problem.owner.clone()),
        ("tenant", problem.tenant.clone()),
    ] {
        if let Some(text) = text.filter(|it| !it.is_empty()) {
            all[name] = one_line(&text).into();
        }
    }
    all
}

fn pager_duty(key: &str, origin: &Origin<'_>, event: &Event) -> Value {
    let name = format!("ottla/{}/{}", origin.id, event.alert.name);
    let name = cut(&name, NAME_BYTES_MAX);
    let mut body = json!({"routing_key": key, "event_action": "resolve", "dedup_key": name});
    let Some(problem) = &event.problem else { return body };
    let mut details = annotations(event);
    details["advice"] = one_line(&problem.description()).into();
    body["event_action"] = json!("trigger");
    body["client"] = json!("Ottla");
    body["payload"] = json!({
        "summary": event.alert.title,
        "source": origin.short_name(),
        "severity": problem.severity.label(),
        "component": "kafka",
        "class": problem.area,
        "custom_details": details,
    });
    if let Some(link) = origin.link(event) {
        body["links"] = json!([{"href": link, "text": "Open in the console"}]);
    }
    body
}

/// The message of Alertmanager to a webhook, version 4.
fn alertmanager(origin: &Origin<'_>, events: &[Event]) -> Value {
    let common = json!({"cluster": origin.id, "cluster_name": origin.name});
    let mut alerts = Vec::new();
    for event in events {
        let (area, subject) = event.alert.name.split_once('/').unwrap_or_default();
        let mut labels = common.clone();
        labels["alertname"] = json!(area);
        labels["subject"] = json!(subject);
        if let Some(level) = event.alert.level {
            labels["severity"] = json!(level.label());
        }
        let end = event.problem.is_none().then(|| time(origin.now_ms));
        alerts.push(json!({
            "status": event.status(),
            "labels": labels,
            "annotations": annotations(event),
            "startsAt": time(event.alert.since_ms),
            "endsAt": end.as_deref().unwrap_or("0001-01-01T00:00:00Z"),
            "generatorURL": origin.link(event).unwrap_or_default(),
            "fingerprint": event.alert.name,
        }));
    }
    let is_firing = events.iter().any(|it| it.problem.is_some());
    json!({
        "version": "4",
        "groupKey": format!("ottla/{}", origin.id),
        "truncatedAlerts": 0,
        "status": if is_firing { "firing" } else { "resolved" },
        "receiver": "ottla",
        "groupLabels": {},
        "commonLabels": common,
        "commonAnnotations": {},
        "externalURL": origin.url,
        "alerts": alerts,
    })
}

fn time(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| String::new(), |time| time.to_string())
}
