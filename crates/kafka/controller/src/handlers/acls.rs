//! CreateAcls and DeleteAcls.

use std::sync::Arc;

use metadata::controller::Error;
use metadata::{Acl, AclFilter};
use requests::Operation::Alter;
use requests::{RequestContext, error_map};
use wire::messages::create_acls_response::AclCreationResult;
use wire::messages::delete_acls_request::DeleteAclsFilter;
use wire::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use wire::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
};
use wire::{ErrorCode, Str};

use crate::handle::Handle;

/// The error code and message of one item, in both responses.
type Told = (i16, Option<Str>);

impl Handle {
    /// Adds ACLs (kafka-semantics 188).
    pub async fn create_acls(
        &self,
        context: &RequestContext,
        request: CreateAclsRequest,
    ) -> CreateAclsResponse {
        let count = request.creations.len();
        let results = match refusal(context) {
            Some(refusal) => vec![refusal; count],
            None => {
                let stored = |acl| match context.access.tenant() {
                    Some(tenant) => tenant.stored_acl(acl),
                    None => acl,
                };
                let acls: Vec<Acl> = request.creations.iter().map(Acl::from).map(stored).collect();
                let is_relevant = acls.iter().any(Acl::denies_group);
                let voter_ids = if is_relevant { self.voter_ids().await } else { Vec::new() };
                let created = self.ask(None, move |ctx| {
                    ctx.machine.create_acls(&acls, &voter_ids, &mut ctx.random)
                });
                match created.await {
                    Ok(results) => results.iter().map(error_map::result_to_wire).collect(),
                    Err(error) => vec![error_map::to_wire(&error); count],
                }
            }
        };
        let results = results.into_iter().map(|(error_code, error_message)| AclCreationResult {
            error_code,
            error_message,
            ..AclCreationResult::default()
        });
        CreateAclsResponse { results: results.collect(), ..CreateAclsResponse::default() }
    }

    /// Deletes the ACLs that filters select (kafka-semantics 188).
    pub async fn delete_acls(
        &self,
        context: &RequestContext,
        request: DeleteAclsRequest,
    ) -> DeleteAclsResponse {
        let count = request.filters.len();
        let failed = |(error_code, error_message): Told| DeleteAclsFilterResult {
            error_code,
            error_message,
            ..DeleteAclsFilterResult::default()
        };
        let filter_results = match refusal(context) {
            Some(refusal) => vec![failed(refusal); count],
            None => {
                let filters: Vec<AclFilter> = request.filters.iter().map(filter).collect();
                let access = context.access.clone();
                let deleted = self
                    .ask(None, move |ctx| ctx.machine.delete_acls_of(access.tenant(), &filters));
                match deleted.await {
                    Ok(results) => {
                        let to_wire = |result: Result<Vec<Arc<Acl>>, Error>| match result {
                            Ok(deleted) => DeleteAclsFilterResult {
                                error_message: None,
                                matching_acls: deleted.iter().map(|acl| matching(acl)).collect(),
                                ..DeleteAclsFilterResult::default()
                            },
                            Err(error) => failed(error_map::to_wire(&error)),
                        };
                        results.into_iter().map(to_wire).collect()
                    }
                    Err(error) => vec![failed(error_map::to_wire(&error)); count],
                }
            }
        };
        DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() }
    }
}

/// The error for a client that may not alter ACLs, or for a node without an authorizer.
fn refusal(context: &RequestContext) -> Option<Told> {
    let (error, text) = if !context.may_on_own_cluster(Alter) {
        let error = ErrorCode::ClusterAuthorizationFailed;
        (error, error.text())
    } else if !context.access.has_authorizer() {
        (ErrorCode::SecurityDisabled, "No Authorizer is configured.")
    } else {
        return None;
    };
    Some((error.code(), Some(Str::from_static(text))))
}

fn filter(filter: &DeleteAclsFilter) -> AclFilter {
    AclFilter {
        resource_type: filter.resource_type_filter,
        resource_name: filter.resource_name_filter.as_ref().map(Str::detach),
        pattern_type: filter.pattern_type_filter,
        principal: filter.principal_filter.as_ref().map(Str::detach),
        host: filter.host_filter.as_ref().map(Str::detach),
        operation: filter.operation,
        permission_type: filter.permission_type,
    }
}

fn matching(acl: &Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: acl.resource_type,
        resource_name: acl.resource_name.clone(),
        pattern_type: acl.pattern_type,
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation,
        permission_type: acl.permission_type,
        ..DeleteAclsMatchingAcl::default()
    }
}
