//! What the handlers of the console's API receive.

use client_core::{Admin, Cluster};
use serde::Serialize;
use web::Response;
use web::api::CallError;

use crate::console::Console;
use crate::error::Error;

pub(crate) type Call = web::api::Call<Context>;
pub(crate) type Action = web::api::Action<Context>;

pub(crate) const JSON: &str = "application/json";

pub(crate) struct Context {
    pub(crate) console: Console,
}

impl Context {
    pub(crate) fn cluster(&self) -> &Cluster {
        self.console.cluster()
    }

    pub(crate) fn admin(&self) -> Admin {
        Admin::new(self.console.cluster())
    }
}

impl web::api::Context for Context {
    type Error = Error;
    const BODY_BYTES_MAX: usize = 16 << 20;
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Self {
        Self::new(error.status(), error.to_string())
    }
}

/// Responds with a value as JSON.
pub(crate) fn json(value: &impl Serialize) -> Result<Response, Error> {
    let text = serde_json::to_string(value);
    let text = text.map_err(|error| Error::new(500, error.to_string()))?;
    Ok(Response::new(200, JSON, text))
}
