//! The interface to the active controller, which may run in this process or on another node.

use std::fmt;
use std::pin::Pin;

use wire::{Request, Response};

use crate::context::RequestContext;

/// The future of a response.
pub type Answer = Pin<Box<dyn Future<Output = Result<Response, NoController>> + Send>>;

/// Sends requests to the active controller.
pub trait ToController: Send + Sync + fmt::Debug {
    /// Sends a request; the response is of the same API and version.
    ///
    /// A request with `is_forwarded` comes from a client, and goes to a remote controller in an
    /// Envelope with the client's principal and address. Other requests are this node's own.
    fn send(&self, request: Request, context: RequestContext) -> Answer;
}

/// There is no active controller, or it did not respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the active controller cannot be reached")]
pub struct NoController;
