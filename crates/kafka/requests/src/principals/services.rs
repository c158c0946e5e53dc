//! Authorization for a node's services: of their own resources, and of jobs whose owners are away.

use std::net::IpAddr;

use metadata::Image;
use security::{Groups, JobDenial, Operation, Owner, Principal, Resource, ServiceResource, Source};
use wire::Str;
use wire::extensions::PermissionsResponse;

use super::Principals;
use crate::access::Access;
use crate::context::RequestContext;

impl RequestContext {
    /// `name` is that of a [`ServiceResource`] in the ACLs that the sender sees.
    pub fn decided(&self, operation: Operation, name: &str) -> Option<bool> {
        let stored = self.access.tenant().map(|tenant| tenant.stored(name));
        self.access.decided(self, operation, Resource::User(stored.as_deref().unwrap_or(name)))
    }

    /// Whether the sender may run jobs as a service account.
    pub fn may_use_account(&self, account: &str) -> bool {
        self.decided(Operation::Read, &ServiceResource::ServiceAccount.acl_name(account))
            == Some(true)
    }

    /// The sender's permissions on resources of services.
    pub fn permissions(&self, names: &[Str]) -> PermissionsResponse {
        let bits = |name: &Str| {
            ServiceResource::OPERATIONS.into_iter().fold((0, 0), |(allowed, denied), operation| {
                let bit = 1 << operation.code();
                match self.decided(operation, name) {
                    Some(true) => (allowed | bit, denied),
                    Some(false) => (allowed, denied | bit),
                    None => (allowed, denied),
                }
            })
        };
        let (allowed, denied) = names.iter().map(bits).unzip();
        PermissionsResponse { allowed, denied, ..PermissionsResponse::default() }
    }
}

impl Principals {
    /// Whether the sender is this owner, or may use it as a service account.
    pub fn may_act_as(&self, image: &Image, sender: &RequestContext, owner: &Owner) -> bool {
        let name = &sender.principal.name;
        let account = match sender.access.tenant() {
            Some(tenant) => owner.name.strip_prefix(&format!("{}/", tenant.name)),
            None => Some(owner.name.as_str()),
        };
        owner.is(&Owner::new(name, &self.identity(image, name, sender.source)))
            || (account.is_some_and(|it| sender.may_use_account(it))
                && self.describe(image, &owner.name, &owner.identity).is_some())
    }

    /// The directory's current groups of a user, and those that its token had. A group that the
    /// directory has counts only while the user is in it there, so that leaving it revokes.
    fn with_token_groups(&self, listed: &Groups, claimed: &[String], is_unknown: bool) -> Groups {
        let is_of_directory =
            |group: &str| self.directory.as_ref().is_some_and(|it| it.may_have_group(group));
        let claimed = claimed.iter().filter(|group| !is_of_directory(group));
        let all = listed.names().iter().cloned().chain(claimed.map(|group| Str::copy_from(group)));
        Groups::new(all, is_unknown).ignoring_case(listed.ignores_case())
    }

    /// Checks a permission of a job's owner. Its roles and directory groups count. The groups of a token
    /// count only if the owner was stored with them. The resource has its stored name.
    ///
    /// # Errors
    /// [`JobDenial`].
    pub fn check_job(
        &self,
        (image, access): (&Image, &Access),
        (owner, host): (&Owner, IpAddr),
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), JobDenial> {
        let stored_source = match owner.identity.as_str() {
            // A job without an identity may be that of any source.
            "" => Source::Certificate,
            identity => Source::from_name(identity).unwrap_or(Source::Local),
        };
        if self.revocation(image, &owner.name, stored_source).is_some() {
            return Err(JobDenial::OwnerDisabled);
        }
        if self.awaits_account(image, &owner.name, stored_source) {
            return Err(JobDenial::Undecided);
        }
        let tenant = image.tenants.of_user(&owner.name);
        let (source, groups) = match self.describe(image, &owner.name, &owner.identity) {
            Some(user) => (user.source, user.groups),
            // A job without an identity may be that of a certificate or a token.
            None if owner.identity.is_empty() && tenant.is_none() => {
                let listed = self.directory_groups(image, &owner.name, Source::Directory);
                (Source::Directory, Groups::new([], listed.is_unknown))
            }
            None => return Err(JobDenial::OwnerDeleted),
        };
        let groups = match &owner.token_groups {
            Some(claimed) => {
                let is_unknown = self.directory_groups(image, &owner.name, source).is_unknown;
                self.with_token_groups(&groups, claimed, is_unknown)
            }
            None => groups,
        };
        let principal = Principal::user(Str::copy_from(&owner.name));
        let access =
            tenant.map_or_else(|| access.for_connection(), |it| access.within(it, &principal));
        let client_address = (host, 0).into();
        let job = RequestContext {
            access,
            principal,
            groups,
            source,
            client_address,
            ..RequestContext::of_this_node(0)
        };
        if job.may_unlogged(operation, resource) {
            Ok(())
        } else if self.awaits_groups(image, &owner.name, source) {
            Err(JobDenial::Undecided)
        } else {
            Err(JobDenial::Denied)
        }
    }
}
