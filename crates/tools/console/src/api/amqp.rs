//! Passes `/api/amqp/...` on to the management API of the node's AMQP server, as the console's user.

use serde_json::Value;
use web::url::encode;
use web::{Body, HeaderMap, Request, Response};

use crate::console::Console;
use crate::error::Error;

pub(crate) async fn pass_on(
    console: &Console,
    path: &[String],
    request: Request,
) -> Result<Response, Error> {
    let Some(api) = console.amqp() else {
        return Err(Error::not_found("this node does not serve the AMQP management API"));
    };
    let path = path.iter().fold("/api".to_owned(), |path, it| format!("{path}/{}", encode(it)));
    let mut headers = HeaderMap::new();
    console.settings().connect_login.iter().for_each(|login| login.add_to(&mut headers));
    match api.answer(Request { path, headers, ..request }).await {
        Response { status: status @ 400.., body: Body::Full(body), .. } => {
            let error: Value = serde_json::from_slice(&body).unwrap_or_default();
            // After a 401 for a missing permission, a browser would forget its login.
            let status = if status == 401 { 403 } else { status };
            Err(Error::new(status, error["reason"].as_str().unwrap_or_default()))
        }
        response => Ok(response),
    }
}
