//! DescribeAcls: the same on broker and controller listeners.

use std::collections::BTreeMap;

use metadata::{Acl, AclFilter, Image};
use wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use wire::messages::{DescribeAclsRequest, DescribeAclsResponse};
use wire::{ErrorCode, ErrorResponse, Str};

use crate::context::RequestContext;

/// The resource type that also stores roles. It came with version 3, and older clients fail on it.
const USER: i8 = 7;

/// Describes the ACLs that a filter selects.
pub fn describe(
    context: &RequestContext,
    image: &Image,
    request: &DescribeAclsRequest,
) -> DescribeAclsResponse {
    let refused = |error, text| DescribeAclsResponse {
        error_message: Some(Str::from_static(text)),
        ..DescribeAclsResponse::of_error(error)
    };
    if !context.access.has_authorizer() {
        let text = "No Authorizer is configured on the broker";
        return refused(ErrorCode::SecurityDisabled, text);
    }
    let filter = AclFilter {
        resource_type: request.resource_type_filter,
        resource_name: request.resource_name_filter.clone(),
        pattern_type: request.pattern_type_filter,
        principal: request.principal_filter.clone(),
        host: request.host_filter.clone(),
        operation: request.operation,
        permission_type: request.permission_type,
    };
    if !filter.knows_resources() || !filter.knows_entries() {
        return refused(ErrorCode::InvalidRequest, "The ACL filter contains an unknown type.");
    }
    let visible =
        image.acls.select(context.access.tenant(), &filter).into_iter().map(|(_, acl)| acl);
    let knows_users = context.version >= 3 || filter.resource_type == USER;
    let selected: Vec<_> = visible.filter(|acl| knows_users || acl.resource_type != USER).collect();
    let mut resources = BTreeMap::<(i8, &Str, i8), Vec<AclDescription>>::new();
    for acl in &selected {
        let Acl { resource_type, resource_name, pattern_type, .. } = &**acl;
        let key = (*resource_type, resource_name, *pattern_type);
        resources.entry(key).or_default().push(AclDescription {
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation,
            permission_type: acl.permission_type,
            ..AclDescription::default()
        });
    }
    let resources = resources.into_iter().map(|((resource_type, name, pattern_type), acls)| {
        DescribeAclsResource {
            resource_type,
            resource_name: name.clone(),
            pattern_type,
            acls,
            ..DescribeAclsResource::default()
        }
    });
    DescribeAclsResponse { resources: resources.collect(), ..DescribeAclsResponse::default() }
}
