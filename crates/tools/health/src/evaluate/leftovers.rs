//! What deleted users and connectors have left to whoever gets their names.

use super::Findings;
use crate::observe::Observations;
use crate::words::count;
use crate::{Kind, Problem, Resource};

pub(super) fn check(findings: &mut Findings<'_>, seen: &Observations) {
    let conditions = &seen.conditions;
    // Every broker reports the same users, but not every one runs Kafka Connect.
    if conditions.known.is_empty() {
        findings.unknown_prefix("user/");
    }
    if !conditions.errors.is_empty() || seen.jobs.is_partial {
        findings.unknown_prefix("offsets/");
    }
    let now_ms = findings.now_ms;
    let new = |kind, name: &str, link: &str| Problem {
        link: link.to_owned(),
        ..Problem::new(kind, name, Resource::Report { topic: None }, now_ms)
    };
    for condition in conditions.known.values() {
        for (user, left) in &condition.left_acls {
            let acls = count(left.count, "ACL or role binding", "ACLs or role bindings");
            let problem = new(Kind::AclsOfDeletedUser, user, "/access");
            findings.add(problem.because(format!("its deletion left {acls}")));
        }
        for name in &condition.deleted_connectors {
            findings.add(new(Kind::OffsetsOfDeletedConnector, name, "/connectors"));
        }
    }
}
