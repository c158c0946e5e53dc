//! Keeps a spec from letting in too many clients, or from locking them out, by a default.

use super::plan::traces;
use super::spec::{CHART_DEFAULT, KafkaSpec};
use super::state::State;
use crate::{Pass, Reader, Step, Stop};

pub(super) fn check(pass: &Pass<'_>, spec: &KafkaSpec, saved: &State) -> Step {
    check_chart_default(pass, saved)?;
    check_authorization(pass, spec, saved)
}

/// `helm template` cannot see that a cluster exists, and so renders the listeners of a new one.
fn check_chart_default(pass: &Pass<'_>, saved: &State) -> Step {
    let new = &pass.object.spec()["kafka"];
    let old = &saved.kafka["kafka"]["listeners"];
    let is_default = new["authorization"]["authorizerClass"] == CHART_DEFAULT;
    if !is_default || old.is_null() || *old == new["listeners"] {
        return Ok(());
    }
    Err(Stop::invalid(format!(
        "the chart's default listeners could lock out this cluster's clients; to keep its own, set \
         the value cluster.listeners to {old}"
    )))
}

/// Rejects logins without ACLs. A cluster that runs that way goes on, since ACLs would lock its users
/// out.
fn check_authorization(pass: &Pass<'_>, spec: &KafkaSpec, saved: &State) -> Step {
    const PROBLEM: &str = "a listener has authentication, but spec.kafka.authorization is not set, \
        which makes every user an administrator; set it to {type: simple}, and to keep resources \
        without ACLs open, add allow.everyone.if.no.acl.found: true to spec.kafka.config";
    if !spec.lacks_authorization() {
        return Ok(());
    }
    let runs_that_way = if saved.kafka.is_null() {
        // The state was lost, or the Kafka was created again.
        traces(pass).next().is_some()
    } else {
        KafkaSpec::read(&Reader::new(&saved.kafka).root()).lacks_authorization()
    };
    if !runs_that_way {
        return Err(Stop::invalid(PROBLEM));
    }
    pass.warn("NoAuthorization", PROBLEM);
    Ok(())
}
