//! Responses that read records for as long as they are sent.

use bytes::Bytes;
use env::Env;
use tokio::sync::mpsc;
use web::{BodyStream, RequestMemory};

use crate::error::Error;

/// The size of a fetch response of a scan or an export.
pub(super) const FETCH_BYTES_MAX: i32 = 4 << 20;
/// One response is read while the next arrives.
const FETCHING_BYTES: usize = 2 * FETCH_BYTES_MAX as usize;

/// Returns a body that `make` sends in pieces. It has the request's account in the memory pool, with
/// room for its fetches and for `kept_bytes`, and is cut off if the memory guard stops that.
pub(super) async fn body<F>(
    env: &Env,
    kept_bytes: usize,
    make: impl FnOnce(mpsc::Sender<Bytes>) -> F,
) -> Result<BodyStream, Error>
where
    F: Future<Output = ()> + Send + 'static,
{
    let account = env::current_account();
    let memory = RequestMemory::new(&account);
    let reserved = memory.reserve((FETCHING_BYTES + kept_bytes).min(account.limit() / 2)).await;
    reserved.map_err(|error| Error::new(503, error.to_string()))?;
    let mut body = BodyStream::made_by(|sender| {
        let making = env.metered(&account, make(sender));
        async move {
            making.await;
            drop(memory);
        }
    });
    body.abort_on(async move { _ = account.stopped().await });
    Ok(body)
}
