//! Lets a node's services act as a user of a tenant, whose password nobody stores.
//!
//! The client logs in as the node, and then names the user in DescribeCluster. From then on the
//! broker treats the connection as that user's.

use web::{Authorization, Credentials};
use wire::extension::tag::PRINCIPAL;
use wire::messages::DescribeClusterRequest;
use wire::{ErrorCode, Str};

use crate::connection::Connection;
use crate::error::{Error, check};

/// In HTTP Basic authentication, the name of who logs in and the name of the user that it acts as
/// are joined by this, which no SASL mechanism allows in a name.
const SEPARATOR: char = '\0';

/// The login with which `own` acts as a user of a tenant at the node's HTTP services. `user` is the
/// stored name, such as `acme/ann`.
pub fn impersonating(own: &Authorization, user: &str) -> Option<Authorization> {
    let Authorization::Basic(Credentials { name, password }) = own else { return None };
    let name = format!("{name}{SEPARATOR}{user}");
    Some(Credentials { name, password: password.clone() }.into())
}

/// Splits a name into who logs in, and whom it acts as.
pub(crate) fn split(name: &str) -> (&str, Option<&str>) {
    name.split_once(SEPARATOR).map_or((name, None), |(own, user)| (own, Some(user)))
}

/// Turns a new connection into one of `user`.
pub(crate) async fn begin(connection: &Connection, user: &Str) -> Result<(), Error> {
    let mut request = DescribeClusterRequest::default();
    let tag = (PRINCIPAL, user.clone().into_bytes());
    request.unknown_tagged_fields.push(tag.0, tag.1.clone());
    let response = connection.call(&request).await?;
    check(response.error_code, response.error_message.as_deref())?;
    // A broker that does not know the tag would leave the connection with the node's permissions.
    if !user.is_empty() && response.unknown_tagged_fields.as_slice().contains(&tag) {
        return Ok(());
    }
    let message = format!("the broker does not support acting as {user}");
    Err(Error::Refused { code: ErrorCode::SaslAuthenticationFailed, message })
}
