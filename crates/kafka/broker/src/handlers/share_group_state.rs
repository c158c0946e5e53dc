//! The common handler of the five batched share coordinator APIs (kafka-semantics 168).

/// Declares the handler of a share group state API. `call` builds the coordinator call for one
/// partition; `result` merges the output of a successful call into the partition's result.
macro_rules! share_group_state_handler {
    (
        $request:ident -> $response:ident { $topic:ident { $partition:ident } }
        verb: $verb:literal,
        call: $call:expr,
        result: $result:expr,
    ) => {
        /// Returns a result for every share partition, in request order.
        pub(crate) async fn handle(
            request: crate::request::Request,
            message: $request,
        ) -> $response {
            let group_id = &message.group_id;
            let states = crate::share::StateCall { request: &request, group_id, verb: $verb };
            let topics = message.topics.into_iter().map(|topic| (topic.topic_id, topic.partitions));
            let result = |partition, answer| match answer {
                Ok(answer) => $result($partition { partition, ..$partition::default() }, answer),
                Err((error, text)) => $partition {
                    partition,
                    error_code: wire::ErrorCode::code(error),
                    error_message: Some(text),
                    ..$partition::default()
                },
            };
            let asked = states.ask_topics(topics.collect(), |it| it.partition, $call, result);
            let topic =
                |(topic_id, partitions)| $topic { topic_id, partitions, ..$topic::default() };
            let results = asked.await.into_iter().map(topic).collect();
            $response { results, ..$response::default() }
        }
    };
}

pub(super) use share_group_state_handler;
