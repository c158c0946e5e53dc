//! KafkaMirrorLink: a mirror link into the resource's cluster.
//!
//! **Invariants.** A link is created once, and `spec.state` is carried out once for each change. So
//! a spec that is out of date neither undoes a failover nor repeats one.

pub mod calls;
mod spec;
pub(crate) mod standby;

use std::time::Duration;

use serde_json::json;

use self::calls::{Create, Delete, Describe, Link, Phase, State, Switch, Update};
use self::spec::Spec;
use crate::cluster::Cluster;
use crate::kinds::KindInfo;
use crate::secret_ref::Secrets;
use crate::{Controller, Kind, Pass, Step, Stop, declared, outage};

pub const KIND: Kind = &KindInfo::ottla("KafkaMirrorLink", "kafkamirrorlinks").optional();
pub const CONTROLLER: Controller = Controller {
    index: Some(declared::index),
    ..Controller::new(KIND, |pass| declared::reconcile(pass, apply, delete))
};

const APPLIED_STATE: &str = "appliedState";
const SOURCE_HASH: &str = "sourceHash";
const POLL: Duration = Duration::from_secs(2);
/// The items of a list in the status.
const LISTED_MAX: usize = 20;

impl State {
    fn is_final(self) -> bool {
        matches!(self, Self::Promoted | Self::FailedOver)
    }
}

impl Link {
    fn is_final(&self) -> bool {
        matches!(
            self.phase,
            Phase::Stopping | Phase::Promoted | Phase::FailedOver | Phase::Reversed
        )
    }

    fn is_switching(&self) -> bool {
        matches!(self.phase, Phase::Promoting | Phase::Stopping) || self.progress.is_switching_part
    }
}

fn name(pass: &Pass<'_>) -> String {
    declared::name(pass.object).to_owned()
}

fn waiting(pass: &Pass<'_>, reason: &str, what: &str) -> Stop {
    pass.wake_after(POLL);
    Stop::not_ready(reason, format!("waiting for {what}"))
}

fn apply(pass: &Pass<'_>, cluster: Cluster<'_>) -> Step {
    let spec = Spec::read(pass)?;
    outage::poll(pass);
    let found = pass.call(&Describe { cluster: cluster.reference(), name: name(pass) })?;
    let Some(link) = found else { return create(pass, cluster, &spec) };
    let progress = &link.progress;
    pass.status("phase", json!(link.phase));
    pass.status("topics", progress.topics);
    pass.status("lagRecords", progress.lag_records);
    pass.status("lagSeconds", progress.lag_ms / 1_000);
    pass.status("notCopied", &progress.not_copied[..progress.not_copied.len().min(LISTED_MAX)]);
    if !link.is_final() {
        // First, because a failover must need neither the source nor its Secrets.
        switch(pass, cluster, &spec, &link)?;
        configure(pass, cluster, &spec, &link)?;
    }
    declared::bind(pass, cluster, &[(APPLIED_STATE, json!(spec.state))]);
    report(pass, spec.state, &link)
}

fn create(pass: &Pass<'_>, cluster: Cluster<'_>, spec: &Spec) -> Step {
    for field in ["phase", "topics", "lagRecords", "lagSeconds", "notCopied"] {
        pass.status(field, ());
    }
    if declared::is_bound(pass.object, cluster) || spec.state.is_final() {
        // A failback may create a link of this name later, for which the state is not meant.
        pass.status(APPLIED_STATE, json!(spec.state));
        let message = "the link does not exist; to start one, delete this resource and apply it without spec.state";
        return Err(Stop::not_ready("LinkNotFound", message));
    }
    let mut secrets = Secrets::default();
    let (source, options) = (spec.source.inline(pass, &mut secrets)?, spec.options.clone());
    pass.call(&Create { cluster: cluster.reference(), name: name(pass), source, options })?;
    let hash = secrets.hash(&pass.object.spec()["source"]);
    declared::bind(pass, cluster, &[(APPLIED_STATE, json!(State::Mirroring)), (SOURCE_HASH, hash)]);
    Err(waiting(pass, "Starting", "the brokers"))
}

/// Carries out a change of `spec.state`. The state with which a resource adopts a link is none.
fn switch(pass: &Pass<'_>, cluster: Cluster<'_>, spec: &Spec, link: &Link) -> Step {
    let (applied, state) = (declared::applied(pass, cluster, APPLIED_STATE), spec.state);
    if applied.is_null() || applied == json!(state) {
        return Ok(());
    }
    // Any other command would cancel somebody else's promotion.
    if link.is_switching() && !state.is_final() && applied != json!(State::Promoted) {
        return Err(waiting(pass, "Switching", "a promotion that this resource has not begun"));
    }
    let fence = spec.fence.filter(|_| state.is_final());
    pass.call(&Switch { cluster: cluster.reference(), name: name(pass), state, fence })?;
    pass.event("StateChanged", format!("the link's state is now {}", json!(state)));
    pass.status(APPLIED_STATE, json!(state));
    Err(waiting(pass, "Switching", "the brokers"))
}

fn configure(pass: &Pass<'_>, cluster: Cluster<'_>, spec: &Spec, link: &Link) -> Step {
    let (mut secrets, given) = (Secrets::default(), &pass.object.spec()["source"]);
    let source = spec.source.inline(pass, &mut secrets)?;
    let hash = secrets.hash(given);
    let is_current = hash == declared::applied(pass, cluster, SOURCE_HASH)
        && given["bootstrapServers"] == *link.servers;
    if !is_current || link.options != spec.options {
        let (source, options) = ((!is_current).then_some(source), spec.options.clone());
        pass.call(&Update { cluster: cluster.reference(), name: name(pass), source, options })?;
    }
    pass.status(SOURCE_HASH, hash);
    Ok(())
}

fn report(pass: &Pass<'_>, wanted: State, link: &Link) -> Step {
    let (phase, problems) = (link.phase, &link.progress.problems);
    problems.iter().take(LISTED_MAX).for_each(|problem| pass.warn("MirrorProblem", problem));
    let is_as_wanted = match phase {
        Phase::Starting | Phase::Promoting | Phase::Stopping => {
            let what = link.progress.waiting_for.as_deref().unwrap_or("the brokers");
            return Err(waiting(pass, &format!("{phase:?}"), what));
        }
        Phase::Mirroring => wanted == State::Mirroring,
        Phase::Paused => wanted == State::Paused,
        Phase::Promoted | Phase::FailedOver | Phase::Reversed => wanted.is_final(),
    };
    if !is_as_wanted {
        let message = format!(
            "the link is {phase:?}, and stays so although spec.state is {}; set spec.state to match",
            json!(wanted)
        );
        return Err(Stop::not_ready("StateDiffers", message));
    }
    match problems.first() {
        Some(problem) if phase == Phase::Mirroring => {
            Err(Stop::not_ready("MirrorProblem", problem))
        }
        _ => Ok(()),
    }
}

fn delete(pass: &Pass<'_>, cluster: Cluster<'_>) -> Step {
    let found = pass.call(&Describe { cluster: cluster.reference(), name: name(pass) })?;
    let Some(link) = found else { return Ok(()) };
    if link.is_switching() {
        return Err(waiting(pass, "Switching", "the end of the promotion"));
    }
    if !link.is_final() {
        let state = State::Paused;
        pass.call(&Switch { cluster: cluster.reference(), name: name(pass), state, fence: None })?;
    }
    pass.call(&Delete { cluster: cluster.reference(), name: name(pass) })
}
