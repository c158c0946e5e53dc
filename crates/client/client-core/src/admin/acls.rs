//! ACLs: which principals may use which resources.
//!
//! The types of resources, patterns, operations and permissions are the codes in [`acl`].

use wire::Str;
use wire::acl::{self, ANY};
use wire::messages::create_acls_request::AclCreation;
use wire::messages::delete_acls_request::DeleteAclsFilter;
use wire::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use super::Admin;
use crate::CallFuture;
use crate::error::check;

/// The resources that an ACL applies to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourcePattern {
    /// 2 topic, 3 group, 4 cluster, 5 transactional id, 6 delegation token, 7 user.
    pub resource_type: i8,
    /// The name, or the prefix of the names.
    pub name: Str,
    /// 3 literal, 4 prefixed. Filters can also use 1 for any, and 2 for all patterns that match the
    /// name.
    pub pattern_type: i8,
}

impl ResourcePattern {
    /// Whether the pattern of an ACL applies to a resource.
    pub fn covers(&self, resource_type: i8, resource: &str) -> bool {
        self.resource_type == resource_type && acl::covers(self.pattern_type, &self.name, resource)
    }

    /// Whether it applies to every resource of its type whose name begins with `prefix`.
    pub fn covers_prefix(&self, prefix: &str) -> bool {
        acl::covers_prefix(self.pattern_type, &self.name, prefix)
    }
}

/// An access rule for some resources.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclRule {
    /// `User:name`.
    pub principal: Str,
    /// An IP address, or `*`.
    pub host: Str,
    /// 2 all, 3 read, 4 write, 5 create, 6 delete, 7 alter, 8 describe, 9 cluster action, 10
    /// describe configs, 11 alter configs, 12 idempotent write, 13 create tokens, 14 describe
    /// tokens, 15 two-phase commit.
    pub operation: i8,
    /// 2 deny, 3 allow.
    pub permission: i8,
}

impl Admin {
    /// Returns the ACLs of the resources that match the filter; all ACLs without a filter.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_acls<'a>(
        &'a self,
        filter: Option<&'a ResourcePattern>,
    ) -> CallFuture<'a, Vec<(ResourcePattern, AclRule)>> {
        Box::pin(async move {
            let request = DescribeAclsRequest {
                resource_type_filter: filter.map_or(ANY, |filter| filter.resource_type),
                resource_name_filter: filter.map(|filter| filter.name.clone()),
                pattern_type_filter: filter.map_or(ANY, |filter| filter.pattern_type),
                principal_filter: None,
                host_filter: None,
                operation: ANY,
                permission_type: ANY,
                ..DescribeAclsRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, response.error_message.as_deref())?;
            let mut rules = Vec::new();
            for resource in response.resources {
                let pattern = ResourcePattern {
                    resource_type: resource.resource_type,
                    name: resource.resource_name,
                    pattern_type: resource.pattern_type,
                };
                rules.extend(resource.acls.into_iter().map(|rule| {
                    let rule = AclRule {
                        principal: rule.principal,
                        host: rule.host,
                        operation: rule.operation,
                        permission: rule.permission_type,
                    };
                    (pattern.clone(), rule)
                }));
            }
            Ok(rules)
        })
    }

    /// Adds ACLs for resources.
    ///
    /// # Errors
    /// The server rejects the request or one of the ACLs.
    pub fn create_acls<'a>(
        &'a self,
        pattern: &'a ResourcePattern,
        rules: &'a [AclRule],
    ) -> CallFuture<'a, ()> {
        let acls: Vec<_> = rules.iter().map(|rule| (pattern.clone(), rule.clone())).collect();
        Box::pin(async move { self.create_all_acls(&acls).await })
    }

    /// Adds ACLs for different resources in one request.
    ///
    /// # Errors
    /// The server rejects the request or one of the ACLs.
    pub fn create_all_acls<'a>(
        &'a self,
        acls: &'a [(ResourcePattern, AclRule)],
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let creation = |(pattern, rule): &(ResourcePattern, AclRule)| AclCreation {
                resource_type: pattern.resource_type,
                resource_name: pattern.name.clone(),
                resource_pattern_type: pattern.pattern_type,
                principal: rule.principal.clone(),
                host: rule.host.clone(),
                operation: rule.operation,
                permission_type: rule.permission,
                ..AclCreation::default()
            };
            let request = CreateAclsRequest {
                creations: acls.iter().map(creation).collect(),
                ..CreateAclsRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            let mut results = response.results.iter();
            results.try_for_each(|result| check(result.error_code, result.error_message.as_deref()))
        })
    }

    /// Deletes these ACLs of the resources; all of them if `rules` is empty.
    ///
    /// # Errors
    /// The server rejects the request or a part of it.
    pub fn delete_acls<'a>(
        &'a self,
        filter: &'a ResourcePattern,
        rules: &'a [AclRule],
    ) -> CallFuture<'a, ()> {
        self.delete_matching(match rules {
            [] => vec![deletion(filter, None)],
            rules => rules.iter().map(|rule| deletion(filter, Some(rule))).collect(),
        })
    }

    /// Deletes ACLs of different resources in one request.
    ///
    /// # Errors
    /// The server rejects the request or a part of it.
    pub fn delete_all_acls(&self, acls: &[(ResourcePattern, AclRule)]) -> CallFuture<'_, ()> {
        self.delete_matching(
            acls.iter().map(|(pattern, rule)| deletion(pattern, Some(rule))).collect(),
        )
    }

    fn delete_matching(&self, filters: Vec<DeleteAclsFilter>) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let request = DeleteAclsRequest { filters, ..DeleteAclsRequest::default() };
            let response = self.cluster.call_control(&request).await?;
            for result in &response.filter_results {
                check(result.error_code, result.error_message.as_deref())?;
                for rule in &result.matching_acls {
                    check(rule.error_code, rule.error_message.as_deref())?;
                }
            }
            Ok(())
        })
    }
}

fn deletion(filter: &ResourcePattern, rule: Option<&AclRule>) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: filter.resource_type,
        resource_name_filter: Some(filter.name.clone()),
        pattern_type_filter: filter.pattern_type,
        principal_filter: rule.map(|rule| rule.principal.clone()),
        host_filter: rule.map(|rule| rule.host.clone()),
        operation: rule.map_or(ANY, |rule| rule.operation),
        permission_type: rule.map_or(ANY, |rule| rule.permission),
        ..DeleteAclsFilter::default()
    }
}
