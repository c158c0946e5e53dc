//! A request that has been matched to a route, as its handler receives it.

use std::ops::{Deref, DerefMut};
use std::pin::Pin;
use std::str::FromStr;

use bytes::Bytes;
use serde::de::DeserializeOwned;

use crate::url::Query;
use crate::{BodyError, RequestBody, Response};

/// What an API adds to each of its calls: its state, and the headers that it reads.
pub trait Context {
    /// The API's error, which decides the status and the text of a [`CallError`].
    type Error: From<CallError>;
    /// A larger request body is rejected.
    const BODY_BYTES_MAX: usize;
}

/// The asynchronous handler of a route.
pub type Action<C, B = RequestBody> =
    fn(Call<C, B>) -> Pin<Box<dyn Future<Output = Result<Response, <C as Context>::Error>> + Send>>;

/// A routed request. It dereferences to its [`Context`]. The body is a [`RequestBody`] that the
/// handler reads, or [`Bytes`] where the API has read it before.
#[derive(Debug)]
pub struct Call<C, B = RequestBody> {
    pub context: C,
    /// The path parameters, in the order of the route's path.
    pub arguments: Vec<String>,
    pub query: Query,
    pub body: B,
}

/// Why a parameter or the body of a request is invalid.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error("'{0}' is not a valid number")]
    Argument(String),
    #[error("{name}: '{value}' is not a valid number")]
    Query { name: String, value: String },
    #[error(transparent)]
    Body(#[from] BodyError),
    #[error("the request body is empty; expected JSON")]
    NoBody,
    #[error("invalid request body: {0}")]
    Json(serde_json::Error),
}

impl CallError {
    /// The HTTP status for it.
    pub fn status(&self) -> u16 {
        if let Self::Body(error) = self { error.status() } else { 400 }
    }
}

impl<C: Context, B> Call<C, B> {
    /// A path parameter; empty if the route has none at this index.
    pub fn argument(&self, at: usize) -> &str {
        self.arguments.get(at).map_or("", String::as_str)
    }

    /// A numeric path parameter.
    ///
    /// # Errors
    /// [`CallError::Argument`].
    pub fn number<T: FromStr>(&self, at: usize) -> Result<T, C::Error> {
        let text = self.argument(at);
        text.parse().map_err(|_| CallError::Argument(text.to_owned()).into())
    }

    /// A numeric query parameter; `None` if it is missing or empty.
    ///
    /// # Errors
    /// [`CallError::Query`].
    pub fn query_number<T: FromStr>(&self, name: &str) -> Result<Option<T>, C::Error> {
        let Some(value) = self.query.get(name).filter(|value| !value.is_empty()) else {
            return Ok(None);
        };
        let invalid = |_| CallError::Query { name: name.to_owned(), value: value.to_owned() };
        Ok(Some(value.parse().map_err(invalid)?))
    }

    /// Whether a query parameter is `true`, in any case.
    pub fn flag(&self, name: &str) -> bool {
        self.query.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}

impl<C: Context> Call<C, RequestBody> {
    /// Reads the whole body.
    ///
    /// # Errors
    /// [`CallError::Body`].
    pub async fn bytes(&mut self) -> Result<Bytes, C::Error> {
        let body = std::mem::replace(&mut self.body, Bytes::new().into());
        Ok(body.read(C::BODY_BYTES_MAX).await.map_err(CallError::Body)?)
    }

    /// Reads the body and parses it as JSON.
    ///
    /// # Errors
    /// It cannot be read, is empty, or is not a `T`.
    pub async fn json<T: DeserializeOwned>(&mut self) -> Result<T, C::Error> {
        Ok(parse_json(&self.bytes().await?)?)
    }
}

impl<C: Context> Call<C, Bytes> {
    /// Parses the body as JSON.
    ///
    /// # Errors
    /// It is empty, or is not a `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, C::Error> {
        Ok(parse_json(&self.body)?)
    }
}

/// Parses a request body.
///
/// # Errors
/// It is empty, or is not a `T`.
pub fn parse_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, CallError> {
    if body.is_empty() {
        return Err(CallError::NoBody);
    }
    serde_json::from_slice(body).map_err(CallError::Json)
}

impl<C, B> Deref for Call<C, B> {
    type Target = C;

    fn deref(&self) -> &C {
        &self.context
    }
}

impl<C, B> DerefMut for Call<C, B> {
    fn deref_mut(&mut self) -> &mut C {
        &mut self.context
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Context for () {
        type Error = CallError;
        const BODY_BYTES_MAX: usize = 4;
    }

    fn call<B: From<Bytes>>(body: &'static str) -> Call<(), B> {
        let query = Query::read("a=7&b=&c=x&d=TRUE").unwrap();
        let arguments = vec!["12".to_owned(), "x".to_owned()];
        Call { context: (), arguments, query, body: Bytes::from(body).into() }
    }

    #[test]
    fn parameters_are_parsed_or_named_in_the_error() {
        let call = call::<Bytes>("");
        assert_eq!((call.number::<u8>(0).unwrap(), call.argument(2)), (12, ""));
        assert_eq!(call.number::<u8>(1).unwrap_err().to_string(), "'x' is not a valid number");
        let number = |name| call.query_number::<u8>(name).map_err(|error| error.to_string());
        assert_eq!([number("a"), number("b"), number("z")], [Ok(Some(7)), Ok(None), Ok(None)]);
        assert_eq!(number("c").unwrap_err(), "c: 'x' is not a valid number");
        assert!(call.flag("d") && !call.flag("c"));
    }

    #[test]
    fn a_body_is_bounded_json() {
        env::Env::os(&env::OsOptions::default()).unwrap().block_on(async {
            let json = async |body| call::<RequestBody>(body).json::<u32>().await;
            assert_eq!(json("1234").await.unwrap(), 1234);
            assert_eq!(json("12345").await.unwrap_err().status(), 413);
            assert!(matches!(json("").await, Err(CallError::NoBody)));
            assert!(matches!(json("x").await, Err(CallError::Json(_))));
        });
    }
}
