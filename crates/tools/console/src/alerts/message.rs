//! Alerts as their receivers read them.

use health::Problem;
use serde_json::{Value, json};

use super::News;
use super::settings::{Channel, Receiver};
use crate::words::count;

/// Bytes that PagerDuty takes as a summary, and as the name of an alert.
const SUMMARY_MAX: usize = 1_024;
const NAME_MAX: usize = 255;
/// Lines of a message in Slack.
const LINES_MAX: usize = 40;

/// The bodies to send, in this order.
pub(super) fn bodies(receiver: &Receiver, cluster: &str, news: &News) -> Vec<Value> {
    match receiver.channel {
        Channel::Slack => vec![json!({"text": slack(cluster, news)})],
        Channel::PagerDuty => pager_duty(&receiver.key, cluster, news),
        Channel::Webhook => vec![alertmanager(cluster, news)],
    }
}

fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Slack reads these three signs as its own.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

fn slack(cluster: &str, news: &News) -> String {
    let title = match (news.new.len(), news.solved.len()) {
        (0, solved) => format!("{} solved", count(solved, "problem is", "problems are")),
        (new, _) => count(new, "problem", "problems"),
    };
    let mut lines = vec![format!("*{title}* in Kafka cluster {}", escaped(cluster))];
    lines.extend(news.new.iter().map(|problem| {
        let sign = if problem.is_error() { ":red_circle:" } else { ":large_orange_circle:" };
        format!("{sign} {}. {}", escaped(&problem.title), escaped(&problem.description()))
    }));
    let solved = news.solved.iter();
    lines.extend(
        solved.map(|known| format!(":white_check_mark: solved: {}", escaped(&known.title))),
    );
    if lines.len() > LINES_MAX {
        let more = lines.len() - LINES_MAX;
        lines.truncate(LINES_MAX);
        lines.push(format!("and {more} more"));
    }
    lines.join("\n")
}

/// An alert of its own for each problem, which ends when the problem does.
fn pager_duty(key: &str, cluster: &str, news: &News) -> Vec<Value> {
    let event = |action: &str, name: &str| {
        let name = format!("ottla/{cluster}/{name}");
        json!({"routing_key": key, "event_action": action, "dedup_key": cut(&name, NAME_MAX)})
    };
    let trigger = |problem: &Problem| {
        let mut event = event("trigger", &problem.id());
        event["client"] = json!("Ottla");
        event["payload"] = json!({
            "summary": cut(&problem.title, SUMMARY_MAX),
            "source": if cluster.is_empty() { "kafka" } else { cluster },
            "severity": problem.severity.label(),
            "component": "kafka",
            "class": problem.area,
            "custom_details": {"advice": problem.description()},
        });
        event
    };
    let solved = news.solved.iter().map(|known| event("resolve", &known.name));
    news.new.iter().map(trigger).chain(solved).collect()
}

/// The message of Alertmanager to a webhook, version 4.
fn alertmanager(cluster: &str, news: &News) -> Value {
    let new = news.new.iter().map(|problem| {
        json!({
            "status": "firing",
            "labels": {"alertname": problem.area, "subject": problem.subject,
                       "severity": problem.severity.label(), "cluster": cluster},
            "annotations": {"summary": problem.title, "description": problem.description()},
            "startsAt": time(news.now_ms),
            "endsAt": "0001-01-01T00:00:00Z",
            "generatorURL": "",
            "fingerprint": problem.id(),
        })
    });
    let solved = news.solved.iter().map(|known| {
        json!({
            "status": "resolved",
            "labels": {"alertname": known.area(), "subject": known.subject(), "cluster": cluster},
            "annotations": {"summary": known.title},
            "startsAt": time(known.since_ms),
            "endsAt": time(news.now_ms),
            "generatorURL": "",
            "fingerprint": known.name,
        })
    });
    json!({
        "version": "4",
        "groupKey": format!("ottla/{cluster}"),
        "truncatedAlerts": 0,
        "status": if news.new.is_empty() { "resolved" } else { "firing" },
        "receiver": "ottla",
        "groupLabels": {},
        "commonLabels": {"cluster": cluster},
        "commonAnnotations": {},
        "externalURL": "",
        "alerts": new.chain(solved).collect::<Vec<_>>(),
    })
}

fn time(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| String::new(), |time| time.to_string())
}
