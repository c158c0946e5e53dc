//! Gives a topic another name.

use std::fmt::Display;

use client_core::{Admin, BoxFuture};
use wire::Str;
use wire::topic_change::Action;

use crate::groups::{Groups, check_hidden_share_groups};
use crate::seal::Seal;
use crate::topic::Topic;
use crate::{Error, Plan, references};

/// Plans a rename without changing anything. The caller [adds the subjects](Plan::add_subject).
///
/// # Errors
/// The topic does not exist, or the cluster's state cannot be read.
pub fn plan_rename<'a>(
    admin: &'a Admin,
    old: &'a Str,
    new: &'a Str,
) -> BoxFuture<'a, Result<Plan, Error>> {
    Box::pin(async move {
        let topic = Topic::get(admin, old).await?;
        let mut plan = Plan::default();
        if old == new {
            plan.obstacles.push(format!("the topic already has the name {new}"));
            return Ok(plan);
        }
        plan.add_rejection(topic.validate(admin, new, Action::Rename { token: 0 }).await)?;
        references::add_offline_partition(&topic, &mut plan);
        if !plan.obstacles.is_empty() {
            return Ok(plan);
        }
        plan.steps.push(format!("rename topic {old} to {new}, with its ID, records and settings"));
        let groups = Groups::read(admin, &topic).await?;
        groups.add_queues(&topic, &mut plan);
        plan.add_rejection(Box::pin(check_hidden_share_groups(admin, &topic)).await)?;
        if !groups.consumers.is_empty() {
            plan.steps
                .push(format!("move the offsets of these groups: {}", groups.names(|_| true)));
        }
        let running = groups.names(|it| it.is_running);
        if !running.is_empty() {
            plan.warnings.push(format!("these running groups must subscribe to {new}: {running}"));
        }
        plan.warnings.push(format!("a client that still uses the name {old} fails"));
        Box::pin(references::add_names(admin, &topic, new, &mut plan)).await?;
        Ok(plan)
    })
}

impl Plan {
    /// Rejects a rename that would leave a subject behind, and with it the rules of the topic's schema.
    /// `found` tells whether the subjects of the old and the new name exist.
    pub fn add_subject(&mut self, old: &str, new: &str, found: Result<[bool; 2], impl Display>) {
        self.obstacles.extend(match found {
            Ok([true, false]) => Some(format!(
                "the topic would lose its subject {old}; register that schema as {new} first, with \
                 `ottla schema create`"
            )),
            Err(error) if self.has_schema_ids => {
                Some(format!("cannot tell whether the topic would lose a subject {old}: {error}"))
            }
            _ => None,
        });
    }
}

/// Renames a topic. Its writes pause meanwhile.
///
/// # Errors
/// The plan has obstacles, or the topic does not come to rest. It has exactly one of the names then.
pub fn rename<'a>(
    admin: &'a Admin,
    old: &'a Str,
    new: &'a Str,
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        let topic = Topic::get(admin, old).await?;
        plan_rename(admin, old, new).await?.ensure_possible()?;
        let mut seal = Seal::new(admin, &topic, new);
        while let Err(error) = switch(admin, &topic, new, &mut seal).await {
            seal.retry_after(error).await?;
        }
        // An earlier attempt may have succeeded without a response, and then this seal is still there.
        seal.lift().await;
        Ok(())
    })
}

async fn switch(admin: &Admin, topic: &Topic, new: &Str, seal: &mut Seal<'_>) -> Result<(), Error> {
    seal.place(0).await?;
    topic.change(admin, new, Action::Rename { token: seal.token }).await
}
