//! Properties are applied, or rejected by name.

use super::*;

fn error(properties: &[(&str, &str)]) -> String {
    let all = [("application.id", "app")].into_iter().chain(properties.iter().copied());
    let checked = StreamsConfig::from_properties(all).and_then(|config| config.validate());
    checked.unwrap_err().to_string().replace("invalid configuration: ", "")
}

#[test]
fn what_is_not_understood_is_rejected_by_name() {
    let exactly_once = ("processing.guarantee", "exactly_once_v2");
    let cases: [(&[(&str, &str)], &str); 10] = [
        (&[("comit.interval.ms", "1")], "unknown property comit.interval.ms"),
        (&[("consumer.linger.ms", "1")], "unknown property consumer.linger.ms"),
        (&[("consumer.group.id", "g")], "consumer.group.id is not supported: the group's id is"),
        (&[("num.stream.threads", "0")], "num.stream.threads=0: expected an integer of at least 1"),
        (&[("commit.interval.ms", "-1")], "commit.interval.ms=-1: expected a non-negative"),
        (&[("processing.guarantee", "exactly_once")], "expected at_least_once or exactly_once_v2"),
        (&[("application.server", "host")], "application.server=host: expected host:port"),
        (&[("application.id", "../x")], "application.id=../x: use at most"),
        (&[exactly_once, ("producer.acks", "1")], "exactly_once_v2 requires acks=all"),
        (&[exactly_once, ("commit.interval.ms", "10000")], "less than transaction.timeout.ms"),
    ];
    for (properties, expected) in cases {
        let message = error(properties);
        assert!(message.contains(expected), "{message}");
    }
    assert!(error(&[("producer.linger.ms", "soon")]).contains("linger.ms"));
}

#[test]
fn a_longer_prefix_takes_precedence() {
    let properties = [
        ("restore.consumer.max.poll.records", "3"),
        ("consumer.max.poll.records", "2"),
        ("max.poll.records", "1"),
        ("linger.ms", "7"),
        ("topic.min.insync.replicas", "2"),
    ];
    let config = StreamsConfig::from_properties(properties).unwrap();
    assert_eq!(config.restore_consumer().poll_records_max, 3);
    assert_eq!(config.main_consumer().poll_records_max, 2);
    assert_eq!(config.producer().linger, Duration::from_millis(7));
    assert_eq!(config.topic_configs().collect::<Vec<_>>(), [("min.insync.replicas", "2")]);
    assert!(properties.iter().all(|(name, _)| StreamsConfig::is_property(name)));
    assert!(!StreamsConfig::is_property("group.id") && !StreamsConfig::is_property("other"));
}
