//! The table of a shard's requests.

use crate::shard::Shard;

/// A request, with the shard that serves it and the type of its answer. [`requests!`](crate::requests)
/// implements it.
pub trait Call: Into<<Self::Shard as Shard>::Request> + Send + 'static {
    /// The shard that serves the request.
    type Shard: Shard;
    /// The type of the answer.
    type Answer: Send + 'static;

    /// Takes the answer out of a response. Returns `None` if the response belongs to another kind
    /// of request, which no shard ever gives.
    fn answer(response: <Self::Shard as Shard>::Response) -> Option<Self::Answer>;
}

/// Declares the enums `Request` and `Response` of a shard, one request a line:
/// `Name(request type) -> answer type;`. The request's own type says what it is for.
#[macro_export]
macro_rules! requests {
    ($shard:ty: $($name:ident($request:ty) -> $answer:ty;)*) => {
        /// Everything that the shard can be asked.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Request {
            $($name($request),)*
        }

        /// The answer to the request of the same name.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Response {
            $($name($answer),)*
        }

        $(
            impl From<$request> for Request {
                fn from(request: $request) -> Self {
                    Self::$name(request)
                }
            }

            impl $crate::Call for $request {
                type Shard = $shard;
                type Answer = $answer;

                fn answer(response: Response) -> Option<$answer> {
                    match response {
                        Response::$name(answer) => Some(answer),
                        _ => None,
                    }
                }
            }
        )*
    };
}
