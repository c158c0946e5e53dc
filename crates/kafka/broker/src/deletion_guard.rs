//! Rejects the deletion of a topic that is in use, which the controller cannot see: that of an AMQP queue
//! with consumers, or one with the state of a SQL query.
//!
//! Only deletions by name are checked. The AMQP server deletes by ID, and `queue.delete` may end consumers.
//! So does a restore from the trash, which replaces a changelog that its query has created again.

use metadata::protection;
use requests::Operation::Delete;
use requests::{NoController, RequestContext, Resource};
use system_topics::jobs;
use wire::messages::DeleteTopicsRequest;
use wire::messages::delete_topics_response::DeletableTopicResult;
use wire::{ErrorCode, Response, Str};

use crate::request::Request;

const HAS_CONSUMERS: &str = "its queue has AMQP consumers, or had some in the last 10 seconds";

/// Sends a client's request to the controller.
pub(crate) async fn forward(
    request: &Request,
    mut message: wire::Request,
    context: RequestContext,
) -> Result<Response, NoController> {
    if let wire::Request::CreateAcls(creation) = &message
        && let Some(response) = crate::restrictions::reject_acls(request, creation)
    {
        return Ok(Response::CreateAcls(response));
    }
    let mut rejected = Vec::new();
    if let wire::Request::DeleteTopics(deletion) = &mut message {
        rejected = Box::pin(take_used(request, deletion)).await;
    }
    let mut not_grown = Vec::new();
    if let wire::Request::CreatePartitions(growth) = &mut message {
        not_grown = Box::pin(crate::growth_guard::take_rejected(request, growth)).await;
    }
    let mut response = request.broker.ask_controller(message, context).await?;
    match &mut response {
        Response::DeleteTopics(response) => response.responses.append(&mut rejected),
        Response::CreatePartitions(response) => response.results.append(&mut not_grown),
        _ => {}
    }
    Ok(response)
}

async fn take_used(
    request: &Request,
    deletion: &mut DeleteTopicsRequest,
) -> Vec<DeletableTopicResult> {
    let mut names: Vec<Str> = deletion.topics.iter().filter_map(|it| it.name.clone()).collect();
    names.extend_from_slice(&deletion.topic_names);
    names.retain(|name| {
        (jobs::is_of_amqp(name) || is_state_of_query(name))
            && protection::applies_while_in_use(&request.image, &request.broker.config(), name)
    });
    crate::once::each_once(&mut names, Str::clone);
    let mut rejected = Vec::new();
    for name in names {
        if let Some(reason) = use_of(request, &name).await
            && (request.may_on_own_cluster_unlogged(Delete)
                || request.may(Delete, Resource::Topic(&name)))
        {
            deletion.topics.retain(|it| it.name.as_ref() != Some(&name));
            deletion.topic_names.retain(|it| *it != name);
            rejected.push(DeletableTopicResult {
                error_code: ErrorCode::PolicyViolation.code(),
                error_message: Some(Str::from(protection::rejection(&name, "be deleted", &reason))),
                name: Some(name),
                ..DeletableTopicResult::default()
            });
        }
    }
    rejected
}

fn is_state_of_query(topic: &str) -> bool {
    jobs::of_query(topic).is_some() && jobs::is_of_streams(topic)
}

/// Says what uses a topic.
async fn use_of(request: &Request, topic: &Str) -> Option<String> {
    if is_state_of_query(topic) {
        // Each SQL server deletes the topics of a terminated query. The last one to learn of the
        // termination is rejected by no broker.
        let query = request.broker.services.state_owner(topic)?;
        return Some(format!("it has the state of query {query}, and is deleted with that query"));
    }
    // A topic whose leader cannot be asked must remain deletable.
    let checked = request.broker.check_unconsumed(topic).await;
    matches!(checked, Err((ErrorCode::NonEmptyGroup, _))).then(|| HAS_CONSUMERS.to_owned())
}
