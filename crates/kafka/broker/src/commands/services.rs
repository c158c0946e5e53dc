//! The commands that the services in a broker's process serve.
//!
//! Several services may serve one command. Its reply is then the concatenation of their parts, in the
//! order in which they were added.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

use parking_lot::RwLock;
use requests::{AuditLog, RequestContext};
use wire::Bytes;

use super::{Command, Malformed, Rejection, Reply, Row, admit, table};

pub type Responding<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Gets a request that has the permissions of its row. It must not block.
pub type Handler<C> = Box<
    dyn Fn(
            &RequestContext,
            <C as Command>::Request,
        ) -> Responding<'static, <C as Command>::Response>
        + Send
        + Sync,
>;

#[derive(Default)]
pub(crate) struct ServiceCommands(RwLock<Vec<Arc<dyn Served>>>);

/// The handlers of one command.
struct Handlers<C: Command>(RwLock<Vec<Handler<C>>>);

/// [`Handlers`] without their types.
trait Served: Any + Send + Sync {
    fn tag(&self) -> u32;

    fn run<'a>(
        &'a self,
        audit: &'a AuditLog,
        sender: &'a RequestContext,
        bytes: &'a Bytes,
    ) -> Responding<'a, Vec<u8>>;
}

impl<C: Command> Served for Handlers<C> {
    fn tag(&self) -> u32 {
        C::ROW.tag
    }

    fn run<'a>(
        &'a self,
        audit: &'a AuditLog,
        sender: &'a RequestContext,
        bytes: &'a Bytes,
    ) -> Responding<'a, Vec<u8>> {
        Box::pin(async move {
            let request = match admit::<C>(audit, sender, bytes).await {
                Ok(request) => request,
                Err(reply) => return reply.value.unwrap_or_default().repeat(self.0.read().len()),
            };
            // Each handler takes a request of its own.
            let requests =
                std::iter::once(request).chain(std::iter::from_fn(|| C::decode(bytes).ok()));
            let parts: Vec<_> = std::iter::zip(&*self.0.read(), requests)
                .map(|(handler, request)| handler(sender, request))
                .collect();
            let mut all = Vec::new();
            for part in parts {
                let reply = C::encode(part.await);
                all.extend_from_slice(&reply.value.unwrap_or_default());
            }
            all
        })
    }
}

impl ServiceCommands {
    pub(crate) fn add<C: Command>(&self, handler: Handler<C>) {
        let mut all = self.0.write();
        let known = all.iter().find_map(|it| (&**it as &dyn Any).downcast_ref::<Handlers<C>>());
        match known {
            Some(Handlers(handlers)) => handlers.write().push(handler),
            None => all.push(Arc::new(Handlers::<C>(RwLock::new(vec![handler])))),
        }
    }

    /// `None` if no service serves the tag.
    pub(crate) async fn run(
        &self,
        audit: &AuditLog,
        sender: &RequestContext,
        tag: u32,
        bytes: &Bytes,
    ) -> Option<Vec<u8>> {
        let served = self.0.read().iter().find(|it| it.tag() == tag).cloned()?;
        Some(served.run(audit, sender, bytes).await)
    }
}

/// Lists the jobs of all services, or only the source connector that the request names. A service's
/// part is what `job_status::encode` returns.
pub struct ListJobs;

impl Command for ListJobs {
    type Request = Option<String>;
    type Response = Vec<u8>;

    const ROW: &'static Row = table::JOBS;

    fn decode(bytes: &Bytes) -> Result<Option<String>, Malformed> {
        let source = str::from_utf8(bytes)?;
        Ok((!source.is_empty()).then(|| source.to_owned()))
    }

    fn encode(part: Vec<u8>) -> Reply {
        part.into()
    }

    fn reject(_: Rejection) -> Reply {
        Reply::empty()
    }
}
