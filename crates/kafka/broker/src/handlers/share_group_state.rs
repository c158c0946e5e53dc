//! The shape that five APIs have in common: they ask share coordinators about many share partitions
//! at once (kafka-semantics 168).

/// Declares the handler of such an API. `call` makes the question about a partition of the request;
/// `result` adds the answer to the partition's result, which is an error if there is none.
macro_rules! share_group_state_handler {
    (
        $request:ident -> $response:ident { $topic:ident { $partition:ident } }
        verb: $verb:literal,
        call: $call:expr,
        result: $result:expr,
    ) => {
        /// Answers for all share partitions in the order of the request.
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
