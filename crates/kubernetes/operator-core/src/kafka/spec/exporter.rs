//! Reads the fields with which Strimzi runs an exporter of consumer lag.
//!
//! Every node serves those metrics itself, but where there are logins, only to a scraper that logs
//! in. Strimzi's exporter serves them to everybody, and the PodMonitors that come with it do not log in.

use std::collections::BTreeMap;

use crate::Field;

const ANONYMOUS_NAMES: &str = "metrics.anonymous.names";
/// The filters, each with the value that hides nothing.
const FILTERS: [(&str, &str); 4] = [
    ("topicRegex", ".*"),
    ("groupRegex", ".*"),
    ("topicExcludeRegex", ""),
    ("groupExcludeRegex", ""),
];

/// Shows all names without a login, if the spec asks for an exporter that would.
pub(super) fn read(spec: &Field<'_>, config: &mut BTreeMap<String, String>) {
    let exporters = [spec.get("extraMetrics"), spec.get("kafkaExporter")];
    for exporter in exporters.iter().filter(|it| it.is_set()) {
        let mut filters = FILTERS.into_iter();
        if filters.any(|(name, all)| exporter.get(name).str().is_some_and(|it| it != all)) {
            exporter.ignore(format!(
                "port 9404 cannot filter by name; if a listener has authentication, it shows topics \
                 and groups only after a login, or all with {ANONYMOUS_NAMES} in spec.kafka.config"
            ));
        } else {
            config.entry(ANONYMOUS_NAMES.to_owned()).or_insert_with(|| "true".to_owned());
        }
    }
}
