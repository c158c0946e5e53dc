//! Rejects the deletion of an AMQP queue's topic while it has consumers, which the controller cannot see.
//!
//! Only deletions by name are checked: the AMQP server deletes by ID, and `queue.delete` may end consumers.

use metadata::protection;
use requests::Operation::Delete;
use requests::{NoController, RequestContext, Resource};
use wire::messages::DeleteTopicsRequest;
use wire::messages::delete_topics_response::DeletableTopicResult;
use wire::{ErrorCode, Response, Str};

use crate::request::Request;

const REASON: &str = "its queue has AMQP consumers, or had some in the last 10 seconds";

/// Sends a client's request to the controller.
pub(crate) async fn forward(
    request: &Request,
    mut message: wire::Request,
    context: RequestContext,
) -> Result<Response, NoController> {
    let mut rejected = Vec::new();
    if let wire::Request::DeleteTopics(deletion) = &mut message {
        rejected = Box::pin(take_consumed(request, deletion)).await;
    }
    let mut response = request.broker.ask_controller(message, context).await?;
    if let Response::DeleteTopics(response) = &mut response {
        response.responses.append(&mut rejected);
    }
    Ok(response)
}

async fn take_consumed(
    request: &Request,
    deletion: &mut DeleteTopicsRequest,
) -> Vec<DeletableTopicResult> {
    let mut names: Vec<Str> = deletion.topics.iter().filter_map(|it| it.name.clone()).collect();
    names.extend_from_slice(&deletion.topic_names);
    names.retain(|name| {
        system_topics::jobs::is_of_amqp(name)
            && protection::applies_while_in_use(&request.image, &request.broker.config(), name)
    });
    crate::once::each_once(&mut names, Str::clone);
    let mut rejected = Vec::new();
    for name in names {
        // A topic whose leader cannot be asked must remain deletable.
        let checked = request.broker.check_unconsumed(&name).await;
        if matches!(checked, Err((ErrorCode::NonEmptyGroup, _)))
            && (request.may_on_own_cluster_unlogged(Delete)
                || request.may(Delete, Resource::Topic(&name)))
        {
            deletion.topics.retain(|it| it.name.as_ref() != Some(&name));
            deletion.topic_names.retain(|it| *it != name);
            rejected.push(DeletableTopicResult {
                error_code: ErrorCode::PolicyViolation.code(),
                error_message: Some(Str::from(protection::rejection(&name, "be deleted", REASON))),
                name: Some(name),
                ..DeletableTopicResult::default()
            });
        }
    }
    rejected
}
