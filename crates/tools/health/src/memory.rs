//! A broker's report of its memory pool.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use budget::{Pool, Service};
use client_core::{Admin, Partial};
use serde::{Deserialize, Serialize};
use sorting::SharedSort as _;
use wire::extension::tag::CONDITION;

use crate::condition::{Condition, ConditionRequest, command};

const USERS_MAX: usize = 50;
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemoryReport {
    /// What the process may use.
    pub process_bytes: u64,
    pub pool_bytes: u64,
    /// Those that use the pool, or have been refused by it.
    pub services: Vec<ServiceMemory>,
    /// The largest. `None` if the caller may not see their names.
    pub users: Option<Vec<MemoryUser>>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceMemory {
    pub service: String,
    pub reserved_bytes: u64,
    pub allocated_bytes: u64,
    pub waiting: u64,
    /// Since the broker's start, like the next.
    pub refusals: u64,
    pub stops: u64,
}

/// The accounts of one name: a job's tasks, or queries and requests of one kind.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemoryUser {
    pub service: String,
    pub tenant: Option<String>,
    pub name: String,
    pub is_job: bool,
    pub reserved_bytes: u64,
    pub allocated_bytes: u64,
}

impl MemoryReport {
    pub fn of(pool: &Pool, process_bytes: u64, with_users: bool) -> Self {
        let mut allocated = [0; Service::ALL.len()];
        let mut users = BTreeMap::new();
        let accounts = pool.accounts();
        for account in &accounts {
            let tenant = account.job().and_then(|job| job.tenant.as_deref());
            let key = (account.service(), tenant, account.name());
            let user = users.entry(key).or_insert_with(|| MemoryUser {
                service: account.service().label().to_owned(),
                tenant: tenant.map(str::to_owned),
                name: account.name().to_owned(),
                is_job: account.job().is_some(),
                ..MemoryUser::default()
            });
            let bytes = account.meter().bytes() as u64;
            user.reserved_bytes += account.reserved() as u64;
            user.allocated_bytes += bytes;
            allocated[account.service() as usize] += bytes;
        }
        let size = |user: &MemoryUser| user.reserved_bytes.max(user.allocated_bytes);
        let mut users = Vec::from_iter(users.into_values().filter(|it| it.is_job || size(it) > 0));
        users.shared_sort_by_key(|user| Reverse(size(user)));
        users.truncate(USERS_MAX);
        let mut services = Vec::new();
        for (service, allocated_bytes) in Service::ALL.into_iter().zip(allocated) {
            let usage = pool.usage(service);
            if allocated_bytes > 0 || usage != budget::ServiceUsage::default() {
                services.push(ServiceMemory {
                    service: service.label().to_owned(),
                    reserved_bytes: usage.reserved as u64,
                    allocated_bytes,
                    waiting: usage.waiting as u64,
                    refusals: usage.refusals,
                    stops: usage.stops,
                });
            }
        }
        let pool_bytes = pool.limit() as u64;
        Self { process_bytes, pool_bytes, services, users: with_users.then_some(users) }
    }

    /// Asks the brokers. The report of Apache Kafka or of an earlier release is `None`.
    pub async fn read(admin: &Admin, brokers: &[i32]) -> Partial<BTreeMap<i32, Option<Self>>> {
        let request = &ConditionRequest { with_memory: true, ..ConditionRequest::default() };
        let reports = admin.call_brokers(brokers, TIMEOUT, |id| {
            Box::pin(async move {
                let json = command(admin.cluster().broker(id).await?, CONDITION, request).await?;
                let condition = json.and_then(|it| serde_json::from_slice::<Condition>(&it).ok());
                Ok(condition.and_then(|it| it.memory))
            })
        });
        reports.await
    }
}

#[cfg(test)]
mod tests {
    use budget::JobId;

    use super::*;

    #[test]
    fn the_tasks_of_a_job_are_one_user() {
        let pool = Pool::new(1_000);
        let job = JobId::new(Service::Connect, Some("acme"), "archive");
        let _tasks = [(); 2].map(|()| pool.start_job(&job).unwrap().try_reserve(100).unwrap());
        let query = pool.account(Service::Sql, "query");
        query.meter().add(300);
        let _idle = pool.account(Service::Rest, "request");
        let report = MemoryReport::of(&pool, 0, true);
        let users = report.users.unwrap();
        let users = Vec::from_iter(users.iter().map(|it| (it.name.as_str(), it.reserved_bytes)));
        assert_eq!(users, [("query", 0), ("archive", 200)]);
        assert!(report.services.iter().map(|it| &it.service).eq(["sql", "connect"]));
        assert!(MemoryReport::of(&pool, 0, false).users.is_none());
    }
}
