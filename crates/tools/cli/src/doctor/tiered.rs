//! Checks that the store has all remote segments.

use client_core::Admin;
use wire::Str;
use wire::messages::metadata_response::MetadataResponseTopic;

use super::Findings;
use crate::show::counted;

pub(super) async fn damage(
    admin: &Admin,
    topics: &[MetadataResponseTopic],
    findings: &mut Findings,
) {
    let names: Vec<Str> = topics.iter().filter_map(|topic| topic.name.clone()).collect();
    let Some(report) = Box::pin(crate::tier::quick_check(admin, &names)).await else { return };
    for damage in &report.damage {
        findings.bad(damage.to_string(), damage.remedy());
    }
    if let Some(failure) = report.failures.first() {
        findings.warning(failure, "Run `ottla tier verify`.");
    } else if report.damage.is_empty() {
        let count = counted(report.partitions as i64, "tiered partition");
        findings.good(format!("the store has all remote segments of {count}"));
    }
}
