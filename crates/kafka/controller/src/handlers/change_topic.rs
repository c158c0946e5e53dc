//! The extension of CreateTopics that renames and repartitions topics.

use metadata::controller::{ChangeTopic, CreatedTopic, Error, Reason, Renamer};
use requests::Operation::{self, Alter, Create, Delete, Describe, Read, Write};
use requests::{RequestContext, Resource};
use wire::Str;
use wire::messages::CreateTopicsRequest;
use wire::topic_change::{Action, CONFIG, LastBatches, Request};

use crate::handle::Handle;

/// One step of a rename or repartition.
pub(super) struct Step {
    request: Request,
    last_batches: LastBatches,
}

/// The step and its topic name, if the request has one. In any other request, the pseudo-configuration
/// is rejected as unknown.
pub(super) fn requested(request: &CreateTopicsRequest) -> Option<(Step, Str)> {
    let [topic] = &request.topics[..] else { return None };
    let [config] = &topic.configs[..] else { return None };
    let text = config.value.as_ref().filter(|_| config.name == CONFIG)?;
    let step = Step { request: Request::parse(text)?, last_batches: LastBatches::parse(text) };
    Some((step, topic.name.detach()))
}

pub(super) fn renamer(context: &RequestContext) -> Renamer {
    let principal = Str::from(context.principal.to_string());
    Renamer { principal, may_list_acls: context.may_on_own_cluster_unlogged(Describe) }
}

impl Handle {
    /// Empty on a controller that is not active, which rejects every change.
    pub(super) async fn voter_ids(&self) -> Vec<i32> {
        let quorum = self.quorum().describe_quorum().await;
        quorum.iter().flat_map(|it| &it.voters).map(|it| it.key.id).collect()
    }

    /// The caller has checked that the client may create `name`.
    pub(super) async fn change_topic(
        &self,
        context: &RequestContext,
        Step { request, last_batches }: Step,
        name: Str,
        validate_only: bool,
    ) -> Result<CreatedTopic, Error> {
        if !self.settings().server.node.delete_topic_enable {
            let text = "With delete.topic.enable=false, no topic can be renamed or repartitioned.";
            return Err(Error::new(Reason::TopicDeletionDisabled, text));
        }
        let by = renamer(context);
        let voter_ids = self.voter_ids().await;
        let now_ms = self.env().clock().wall_ms();
        let change =
            ChangeTopic { request, name, last_batches, voter_ids, validate_only, by, now_ms };
        let quota = self.mutation_quota(context, 0);
        let context = context.clone();
        let step = self.ask(None, move |ctx| {
            let authorize = |topic: &str| authorize(&context, topic, &change);
            ctx.machine.change_topic(&change, &authorize, &mut ctx.random, &|it| quota.take(it))
        });
        step.await.map(|()| CreatedTopic { id: request.topic_id, description: None })
    }
}

/// Either change amounts to copying the topic's records to a new topic, and deleting it.
fn authorize(context: &RequestContext, topic: &str, change: &ChangeTopic) -> Result<(), Error> {
    let may = |operations: &[Operation], name: &str| {
        operations.iter().all(|it| context.may(*it, Resource::Topic(name)))
    };
    if !may(&[Describe], topic) {
        return Err(Error::standard(Reason::UnknownTopicId));
    }
    let name = change.name.as_str();
    let may_move = may(&[Read, Delete], topic) && may(&[Write], name);
    let text = match change.request.action {
        Action::Copy { .. } | Action::Replace(_) => {
            let may_create = context.may_on_own_cluster_unlogged(Create) || may(&[Create], topic);
            if may_move && may_create && may(&[Write, Alter], topic) && may(&[Read, Delete], name) {
                return Ok(());
            }
            "A repartition needs Create, Read, Write and Delete on the topic and on its copy, and \
             Alter on the topic."
        }
        _ if may_move => return Ok(()),
        _ => "A rename needs Read and Delete on the old name, and Create and Write on the new one.",
    };
    Err(Error::new(Reason::TopicAuthorizationFailed, text))
}
