//! `$ref`, and the references whose target depends on the dynamic scope.

use super::{Checker, Verdict};
use crate::Error;
use crate::json::Json;
use crate::json_schema::documents::Found;
use crate::json_schema::{meta, uri};

impl<'a> Checker<'a> {
    pub(super) fn reference(
        &mut self,
        found: &Found<'a>,
        (keyword, reference): (&str, &str),
        value: &Json,
    ) -> Verdict {
        let plain = || self.documents.find(reference).filter(|_| !reference.starts_with('#'));
        let target = self.find(&uri::join(&found.base, reference)).or_else(plain);
        let target = target.ok_or_else(|| {
            Error::Undecidable(format!("the schema refers to '{reference}', which is missing"))
        })?;
        let fragment = reference.split_once('#').map_or("", |(_, fragment)| fragment);
        let is_anchor = |found: &Found<'_>| match keyword {
            "$dynamicRef" => {
                found.schema.get("$dynamicAnchor").and_then(Json::as_text) == Some(fragment)
            }
            "$recursiveRef" => {
                found.schema.get("$recursiveAnchor").and_then(Json::as_bool) == Some(true)
            }
            _ => false,
        };
        // Of the resources in the dynamic scope, the outermost with the same anchor replaces the
        // target.
        let anchors = self.scope.iter().take_while(|_| is_anchor(&target));
        let mut anchors =
            anchors.filter_map(|base| self.find(&uri::join(base, &format!("#{fragment}"))));
        let outermost = anchors.find(|found| is_anchor(found));
        self.check(&outermost.unwrap_or(target), value)
    }

    fn find(&self, address: &str) -> Option<Found<'a>> {
        self.documents.find(address).or_else(|| meta::find(address))
    }
}
