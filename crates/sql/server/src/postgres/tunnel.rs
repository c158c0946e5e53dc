//! PostgreSQL's protocol on an upgraded HTTP connection, for `ottla sql`.
//!
//! The request logs in, so there are no startup messages: the server begins with its parameters and
//! ReadyForQuery. A second connection could reach another server behind a load balancer, so a client
//! cancels a statement on the same one, with CopyFail.

use bytes::{Buf as _, Bytes, BytesMut};
use pgwire::messages::copy::MESSAGE_TYPE_BYTE_COPY_FAIL;
use tokio::sync::{Notify, mpsc};
use web::header::{self, HeaderValue};
use web::{BodyStream, Request, RequestBody, Response};

use super::connection;
use super::socket::Wire;
use super::state::State;
use crate::error::{ApiError, Result};
use crate::session::Session;
use crate::standard::DATABASE;

const PROTOCOL: &str = "postgresql";
/// The type and the length of a message.
const HEAD_BYTES: usize = 5;
/// Enough for the messages that follow an Execute, so that a CopyFail behind them is seen.
const QUEUED_PIECES: usize = 16;

pub(crate) fn upgrade(session: Session, request: Request) -> Result<Response> {
    let permit = session.server.limits.admit_tunnel()?;
    if request.header("upgrade") != Some(PROTOCOL) {
        return Err(ApiError::request(
            "The request must upgrade its connection to postgresql. A proxy has to pass on the \
             headers Upgrade and Connection, as for WebSocket",
        ));
    }
    let identity = sql_system::Session {
        user: session.user.name().unwrap_or(DATABASE).to_owned(),
        database: DATABASE.to_owned(),
        ..sql_system::Session::default()
    };
    let env = session.server.env.clone();
    let mut state = State::new(session, identity);
    state.settings.keep_as_initial();
    let body = BodyStream::made_by(|output| {
        let serving = web::audit::carry(Box::pin(async move {
            serve(state, request.body, output).await;
            drop(permit);
        }));
        // A client that leaves must not stop a commit or a rollback in its middle.
        let task = env.spawn("postgres tunnel", Box::pin(serving));
        async move { drop(task.await) }
    });
    let mut response = Response::new(101, "", body);
    response.headers.insert(header::UPGRADE, HeaderValue::from_static(PROTOCOL));
    response.headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    Ok(response)
}

async fn serve(state: State, body: RequestBody, output: mpsc::Sender<Bytes>) {
    let (messages, input) = mpsc::channel(QUEUED_PIECES);
    let mut wire = Wire::tunneled(input, output);
    let cancelled = Notify::new();
    // The connection notices the end of its input by itself, and rolls back.
    let forwarding = async {
        forward(body, messages, &cancelled).await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        ended = Box::pin(connection::converse(&mut wire, state, &cancelled)) => {
            if let Err(error) = ended {
                tracing::debug!("a tunneled PostgreSQL connection ended: {error}");
            }
        }
        () = forwarding => {}
    }
}

/// Passes on the client's messages until it is gone. It reads also while a statement sends rows.
async fn forward(mut body: RequestBody, messages: mpsc::Sender<Bytes>, cancelled: &Notify) {
    let mut buffer = BytesMut::new();
    // What is left of the current message.
    let mut rest: usize = 0;
    let mut is_cancel = false;
    loop {
        if rest == 0 && buffer.len() >= HEAD_BYTES {
            rest = ((&buffer[1..]).get_u32() as usize).saturating_add(1);
            is_cancel = buffer[0] == MESSAGE_TYPE_BYTE_COPY_FAIL;
        }
        if rest == 0 || buffer.is_empty() {
            let Some(Ok(piece)) = body.next().await else { return };
            buffer.extend_from_slice(&piece);
            continue;
        }
        let piece = buffer.split_to(rest.min(buffer.len())).freeze();
        rest -= piece.len();
        if is_cancel {
            cancelled.notify_waiters();
        } else if messages.send(piece).await.is_err() {
            return;
        }
    }
}
