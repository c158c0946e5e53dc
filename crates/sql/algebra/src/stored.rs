//! The stored form of plans. [`sql_scalar::stored`] has the rules for changing it.

use sql_scalar::stored::{self, Externals};
use sql_scalar::{Result, stored_enum, stored_struct};

use crate::expression::{TOO_MANY_ROWS, too_many_rows};
use crate::{
    AggregateCall, ApplyKind, Frame, FrameBound, Join, JoinKey, JoinKind, Ranking, Rel, Relation,
    Scan, SetCall, SortKey, TopN, Watermark, WindowCall, WindowFunction,
};

impl Rel {
    pub fn to_stored(&self) -> String {
        stored::store(self)
    }

    pub fn from_stored(text: &str, externals: Externals<'_>) -> Result<Self> {
        stored::load(text, &|name, ty, recipe| match name {
            TOO_MANY_ROWS if recipe.flavor.is_empty() => Ok(too_many_rows(ty.clone())),
            _ => externals(name, ty, recipe),
        })
    }
}

stored_enum!(Rel {
    "scan" => Scan(scan),
    "values" => Values { types, rows },
    "filter" => Filter { input, predicate },
    "project" => Project { input, columns },
    "flat_map" => FlatMap { input, calls, ordinality },
    "join" => Join(join),
    "temporal_join" => TemporalJoin { join, time },
    "aggregate" => Aggregate { input, group, calls },
    "union" => Union(inputs),
    "top" => TopN { input, top },
    "window" => Window { input, partition, order, calls },
    "session" => Session { input, partition, time, gap },
    "apply" => Apply { input, subquery, kind },
    "with" => With { body, id, shared },
    "shared" => Shared { id, types, is_append_only },
});

stored_struct!(Relation { id, name, column_names, types, unique_key, append_only, watermark });
stored_struct!(Watermark { column, delay_micros });
stored_struct!(Scan { relation, columns, versions, keys });
stored_struct!(Join { kind, left, right, keys, residual });
stored_struct!(JoinKey { left, right, null_safe });
stored_struct!(TopN { partition, order, offset, limit, ranking, with_rank });
stored_struct!(SortKey { value, descending, nulls_first });
stored_struct!(AggregateCall { function, args, distinct, filter, order });
stored_struct!(WindowCall { function, args, filter, frame, ty });
stored_struct!(Frame { start, end });

stored_enum!(JoinKind {
    "inner" => Inner, "left" => Left, "right" => Right, "full" => Full, "semi" => Semi,
    "anti" => Anti,
});
stored_enum!(Ranking { "row_number" => RowNumber, "rank" => Rank, "dense_rank" => DenseRank });
stored_enum!(ApplyKind {
    "scalar" => Scalar, "exists" => Exists, "any" => Any(test), "lateral" => Lateral,
    "left_lateral" => LeftLateral,
});
stored_enum!(SetCall { "function" => Function(call), "hop" => Hop { time, slide, size } });
stored_enum!(WindowFunction {
    "ranking" => Ranking(ranking), "percent_rank" => PercentRank, "cume_dist" => CumeDist,
    "ntile" => Ntile(buckets), "shift" => Shift(rows), "first_value" => FirstValue,
    "last_value" => LastValue, "nth_value" => NthValue(number), "aggregate" => Aggregate(function),
});
stored_enum!(FrameBound {
    "unbounded" => Unbounded, "rows" => Rows(count), "groups" => Groups(count),
    "value" => Value(end),
});
