//! Rules and the pages that they give. `interop/console/test_jmx_exporter.py` has the real exporter.

use std::time::Duration;

use crate::object_name::ObjectName;
use crate::{Exporter, Scrape, Version};

const BYTES_IN: &str = "kafka_server_brokertopicmetrics_bytesin_total";
const SIZES: &str = "kafka_log_log_size{topic=\"t\",partition=\"0\"} 4\n\
                     kafka_log_log_size{topic=\"t\",partition=\"1\"} 6\n";

/// Returns the own lines, and the exported samples.
fn scrape(exporter: &mut Exporter, page: &str, seconds: u64) -> (String, Vec<String>) {
    let (mut scrape, uptime) = (Scrape::default(), Duration::from_secs(seconds));
    let own = exporter.export(page, uptime, &mut scrape);
    let added = exporter.finish(scrape, uptime);
    let samples = added.lines().filter(|it| !it.starts_with('#') && *it != "jmx_scrape_error 0");
    (own, samples.map(str::to_owned).collect())
}

fn exported(yaml: &str, version: Version, page: &str) -> Vec<String> {
    scrape(&mut Exporter::new(yaml, version).unwrap(), page, 10).1
}

#[test]
fn an_empty_file_gives_the_default_format_with_rates() {
    let mut exporter = Exporter::new("# nothing\r\n", Version::V1).unwrap();
    let series =
        |it: &str| format!("kafka_server_BrokerTopicMetrics_{it}{{name=\"BytesInPerSec\"}}");
    let (_, first) = scrape(&mut exporter, &format!("{BYTES_IN} 1000\n"), 10);
    assert!(first.contains(&format!("{} 100", series("FifteenMinuteRate"))), "{first:?}");
    let (_, idle) = scrape(&mut exporter, &format!("{BYTES_IN} 1000\n"), 70);
    let decayed = format!("{} 36.78", series("OneMinuteRate"));
    assert!(idle.iter().any(|it| it.starts_with(&decayed)), "{idle:?}");
}

#[test]
fn the_versions_differ_in_suffixes_and_equal_series() {
    let yaml = "rules: [{pattern: Size, name: a-b_total, type: GAUGE, valueFactor: 0.5}]";
    assert_eq!(exported(yaml, Version::V0, SIZES), ["a_b_total 2"]);
    assert_eq!(
        exported(yaml, Version::V1, SIZES)[1],
        "a_b{_objectname=\"kafka.log<type=Log, name=Size, topic=t, partition=1><>Value\"} 3"
    );
    let yaml = "blacklistObjectNames: ['kafka.*:partition=0,name=S?z*,*']\n\
                rules: [&a {pattern: No, name: c, type: COUNTER}, {<<: *a, pattern: Size}]";
    assert_eq!(exported(yaml, Version::V0, SIZES), ["c 6"]);
    assert_eq!(exported(yaml, Version::V1, SIZES), ["c_total 6"]);
}

#[test]
fn the_cache_follows_rules_that_read_the_value() {
    let yaml = "rules: [{pattern: 'Count: 1(.)', name: teen, value: $1}, \
                {pattern: Count, name: other, cache: true}]";
    let mut exporter = Exporter::new(yaml, Version::V1).unwrap();
    for (count, expected) in
        [(5, "other 5"), (6, "other 6"), (13, "teen 3"), (14, "teen 4"), (20, "other 20")]
    {
        assert_eq!(scrape(&mut exporter, &format!("{BYTES_IN} {count}\n"), 10).1, [expected]);
    }
}

#[test]
fn a_series_with_an_own_name_is_counted_once() {
    let yaml = "rules: [{pattern: 'topic=(.),', name: kafka_log_log_size, labels: {Topic: $1}}]";
    let (own, added) = scrape(&mut Exporter::new(yaml, Version::V1).unwrap(), SIZES, 10);
    assert_eq!(own, SIZES.replace('}', ",Topic=\"t\"}"));
    assert!(added.is_empty(), "{added:?}");
}

#[test]
fn strings_tenants_and_statistics_are_exported() {
    let yaml =
        "rules: [{pattern: 'status: (.+)', name: s_$1, value: 1}, {pattern: Max, name: max}]";
    let status =
        "kafka_connect_connector_status{tenant=\"a\",connector=\"c\",status=\"paused\"} 1\n";
    let page =
        format!("{status}kafka_log_logflushstats_logflushrateandtimems{{quantile=\"Max\"}} 7\n");
    let (own, added) = scrape(&mut Exporter::new(yaml, Version::V1).unwrap(), &page, 10);
    assert_eq!(own, status);
    assert_eq!(added, ["max 7", "s_paused{tenant=\"a\"} 1"]);
}

#[test]
fn a_label_can_be_part_of_the_domain() {
    let page = "debezium_metrics_Connected{plugin=\"mysql\",context=\"streaming\",name=\"a\"} 1\n";
    assert_eq!(
        exported("", Version::V1, page),
        ["debezium_mysql_connector_metrics_Connected{context=\"streaming\",server=\"a\"} 1"]
    );
}

#[test]
fn keys_without_effect_are_accepted() {
    Exporter::new("startDelaySeconds: 120\ncacheRules: true", Version::V0).unwrap();
}

#[test]
fn mistakes_are_rejected_by_name() {
    for (yaml, message) in [
        ("lowercase: true", "the key lowercase is not"),
        ("httpServer: {}", "httpServer is not"),
        ("rules: [{pattern: a}, {patern: a}]", "rule 2: the key patern"),
        ("rules: [{pattern: a, name: $1}]", "no group 1"),
        ("rules: [{name: a}]", "pattern must be set"),
        ("includeObjectNames: [kafka]", "kafka must be an object name"),
        ("rules: [", "not valid YAML"),
    ] {
        let error = Exporter::new(yaml, Version::V1).err().expect(yaml).to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn the_beans_of_the_table_name_only_their_labels() {
    for row in metrics::table::rows() {
        let Some(mbean) = row.mbean else { continue };
        for (_, value) in ObjectName::parse(mbean.name).expect(row.name).properties {
            let is_label = row.labels.iter().any(|it| value == format!("{{{it}}}"));
            assert_eq!(value.contains('{'), is_label, "{}", row.name);
        }
    }
}
