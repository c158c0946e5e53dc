//! The commands that describe users, and those that change a connection's user.

use wire::extensions::{
    ActAs, DescribePrincipalsRequest, DescribePrincipalsResponse, PermissionsRequest,
    PermissionsResponse, Relay, UserAccessRequest, UserAccessResponse,
};
use wire::{Bytes, ErrorCode, Str};

use crate::commands::{Command, Malformed, Refused, Rejection, Reply, Row, acting_denied, table};
use crate::connection::ConnectionState;
use crate::request::Request;

/// The most resources in one [`PermissionsRequest`].
const PERMISSIONS_MAX: usize = 1_000;

/// Returns the name of the connection's user. With the stored name of a tenant's user, the
/// connection first becomes that user's.
pub(crate) struct Principal;

impl Command for Principal {
    type Request = Option<Str>;
    type Response = Result<Str, Refused>;

    const ROW: &'static Row = table::OWN_PRINCIPAL;

    fn row(wanted: &Option<Str>) -> &'static Row {
        if wanted.is_some() { table::ACT_IN_TENANT } else { Self::ROW }
    }

    fn decode(bytes: &Bytes) -> Result<Option<Str>, Malformed> {
        let name = str::from_utf8(bytes)?;
        Ok((!name.is_empty()).then(|| Str::copy_from(name)))
    }

    fn encode(response: Result<Str, Refused>) -> Reply {
        response.map_or_else(Reply::from, |name| name.into_bytes().to_vec().into())
    }

    fn reject(rejection: Rejection) -> Reply {
        acting_denied(rejection).into()
    }
}

pub(crate) async fn principal(request: &Request, wanted: Option<Str>) -> Result<Str, Refused> {
    let Some(name) = wanted else { return Ok(request.principal.name.clone()) };
    if request.image.tenants.of_user(&name).is_none() {
        return Err(denied(format!("{name} is not a user of an active tenant")));
    }
    let asked = ActAs { name: name.clone(), ..ActAs::default() };
    state(request)?.client.current().act_as(&asked).map_err(denied)?;
    Ok(name)
}

pub(crate) async fn relay(request: &Request, asked: Relay) -> Result<Relay, Refused> {
    let client = state(request)?.client.current();
    client.relay(request, &request.broker.logins, &asked).map_err(denied)?;
    Ok(asked)
}

pub(crate) async fn act_as(request: &Request, asked: ActAs) -> Result<ActAs, Refused> {
    let client = state(request)?.client.current();
    client.act_as(&asked).map_err(denied)?;
    // A job retries after this error, and logs its reason.
    client.check_acting().map_err(|why| Refused(ErrorCode::NetworkException, Some(why)))?;
    Ok(asked)
}

pub(crate) async fn describe(
    request: &Request,
    DescribePrincipalsRequest { users, .. }: DescribePrincipalsRequest,
) -> Result<DescribePrincipalsResponse, Refused> {
    let known = request.broker.logins.principals();
    let principals = if users.is_empty() {
        let mechanism = state(request)?.client.current().mechanism();
        let mut own = known.describe_sender(&request.image, request);
        own.mechanism = Str::from_static(mechanism.map_or("", |it| it.name()));
        vec![own]
    } else {
        let described = known.describe_users(&request.image, request, &users);
        described.map_err(|error| Refused(error, Some(error.text().to_owned())))?
    };
    Ok(DescribePrincipalsResponse { principals, ..Default::default() })
}

pub(crate) async fn permissions(
    request: &Request,
    message: PermissionsRequest,
) -> Result<PermissionsResponse, Refused> {
    if message.names.len() > PERMISSIONS_MAX {
        return Err(ErrorCode::InvalidRequest.into());
    }
    Ok(request.permissions(&message.names))
}

pub(crate) async fn access(
    request: &Request,
    message: UserAccessRequest,
) -> Result<UserAccessResponse, Refused> {
    Ok(request.broker.logins.principals().describe_access(&request.image, request, &message.user))
}

/// The broker gives each connection its state before the first request.
fn state(request: &Request) -> Result<&ConnectionState, Refused> {
    request.connection.state().ok_or_else(|| ErrorCode::UnknownServerError.into())
}

fn denied(reason: String) -> Refused {
    Refused(ErrorCode::SaslAuthenticationFailed, Some(reason))
}
