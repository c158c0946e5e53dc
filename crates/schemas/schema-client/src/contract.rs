//! The conditions that a strict topic checks: those of a record's schema, and those of its subject's
//! latest version, so that naming an older version avoids none.

use std::sync::Arc;

use schema::framing::Frame;

use crate::error::Error;
use crate::rules::{Coverage, RuleError, Tally, UnappliedRule};
use crate::{ParsedSchema, Registry, subject};

pub(crate) struct Contract {
    pub(crate) schema: Arc<ParsedSchema>,
    /// Of the subject in the schema's context and in the default one, if they have rules.
    latest: Vec<Arc<ParsedSchema>>,
    /// What cannot be checked, and why.
    pub(crate) unchecked: Vec<String>,
}

impl Contract {
    /// Fails only if a retry may succeed.
    pub(crate) async fn fetch(
        registry: &Registry,
        schema: Arc<ParsedSchema>,
        name: &str,
    ) -> Result<Self, Error> {
        let own = subject::within(name, schema.subject.as_ref().map_or("", |it| it.0.as_str()));
        let mut found = vec![latest_with_rules(registry, &own, Some(schema.id)).await];
        if own != name {
            found.push(latest_with_rules(registry, name, None).await);
        }
        let (mut latest, mut unchecked) = (Vec::new(), Vec::new());
        for version in found {
            match version {
                Ok(version) => latest.extend(version),
                Err(error) if error.is_retriable() => return Err(error),
                Err(error) => unchecked.push(format!("the rules of its latest version ({error})")),
            }
        }
        for rules in latest.iter().chain([&schema]).filter_map(|it| it.rules.as_ref()) {
            unchecked.extend_from_slice(&rules.unchecked);
        }
        Ok(Self { schema, latest, unchecked })
    }

    /// A record's own version cannot change, so a later one with rules decides.
    fn not_executable(&self) -> Option<&UnappliedRule> {
        let own = self.latest.is_empty().then_some(&self.schema);
        self.latest.iter().chain(own).find_map(|it| it.rules.as_ref()?.not_executable.as_ref())
    }

    /// Returns the verdict on a record that matches its schema, and what that has cost.
    pub(crate) fn check(&self, frame: &Frame<'_>) -> (Result<Coverage, RuleError>, usize) {
        if let Some(rule) = self.not_executable() {
            return (Err(rule.into()), 0);
        }
        let (mut verdict, mut cost) = self.schema.check_conditions(frame);
        for latest in &self.latest {
            if let Some(rules) = &latest.rules
                && let Ok(coverage) = verdict
            {
                let tally = Tally::new(frame);
                verdict = rules
                    .check_older(&self.schema.language, &latest.language, frame, &tally)
                    .map(|()| coverage.min(tally.coverage.get()))
                    .map_err(|error| RuleError::OfLatest(Box::new(error)));
                cost += tally.budget.spent();
            }
        }
        (verdict, cost)
    }
}

async fn latest_with_rules(
    registry: &Registry,
    subject: &str,
    except_id: Option<i32>,
) -> Result<Option<Arc<ParsedSchema>>, Error> {
    let found = match registry.client().version(subject, "latest").await {
        Err(error) if error.status() == Some(404) => return Ok(None),
        found => found?,
    };
    if found.rule_set.is_none() || Some(found.id) == except_id {
        return Ok(None);
    }
    registry.parse(&found).await.map(Some)
}
