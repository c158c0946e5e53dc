//! Traversal of expressions, and the properties that planning needs.

use crate::{Comparison, DEPTH_MAX, Error, Kind, Result, Scalar, Type, Value, Volatility, code};

/// Some constructs repeat an operand, so nesting them grows a tree exponentially.
const NODES_MAX: usize = 250_000;

/// Lists the children by shared or by mutable reference.
macro_rules! children {
    ($kind:expr, $iter:ident $(, $mutable:tt)?) => {
        match $kind {
            Kind::Column(_) | Kind::Outer { .. } | Kind::Constant(_) | Kind::Parameter(_) => vec![],
            Kind::Call { args, .. } | Kind::And(args) | Kind::Or(args) | Kind::Coalesce(args) => {
                args.$iter().collect()
            }
            Kind::Cast(a)
            | Kind::Not(a)
            | Kind::IsNull(a)
            | Kind::MapArray { array: a, .. }
            | Kind::Field { record: a, .. } => vec![&$($mutable)? **a],
            Kind::Compare { left: a, right: b, .. }
            | Kind::Quantified { value: a, array: b, .. } => {
                vec![&$($mutable)? **a, &$($mutable)? **b]
            }
            Kind::InList { value, list, .. } => {
                std::iter::once(&$($mutable)? **value).chain(list).collect()
            }
            Kind::Case { operand, branches, otherwise } => {
                let operand = operand.$iter().map(|operand| &$($mutable)? **operand);
                let branches = branches.$iter().flat_map(|(when, then)| [when, then]);
                operand.chain(branches).chain([&$($mutable)? **otherwise]).collect()
            }
        }
    };
}

impl Scalar {
    pub fn children(&self) -> Vec<&Scalar> {
        children!(&self.kind, iter)
    }

    pub fn children_mut(&mut self) -> Vec<&mut Scalar> {
        children!(&mut self.kind, iter_mut, mut)
    }

    /// Visits each node before its children.
    pub fn walk(&self, visit: &mut dyn FnMut(&Scalar)) {
        visit(self);
        for child in self.children() {
            child.walk(visit);
        }
    }

    /// Visits each node after its children, so a replacement is not visited.
    pub fn walk_mut(&mut self, visit: &mut dyn FnMut(&mut Scalar)) {
        for child in self.children_mut() {
            child.walk_mut(visit);
        }
        visit(self);
    }

    pub fn depth(&self) -> usize {
        self.measure(&mut 0)
    }

    /// Returns the depth, and counts the nodes.
    fn measure(&self, nodes: &mut usize) -> usize {
        *nodes += 1;
        let mut depth = 0;
        for child in self.children() {
            depth = depth.max(child.measure(nodes));
        }
        depth + 1
    }

    /// Fails if the tree is too deep or too large.
    pub fn checked(self) -> Result<Scalar> {
        self.check_copies(1).map(|()| self)
    }

    /// Fails if a tree with this many copies of the expression would be too deep or too large.
    pub(crate) fn check_copies(&self, copies: usize) -> Result<()> {
        let mut nodes = 0;
        if self.measure(&mut nodes) <= DEPTH_MAX && nodes.saturating_mul(copies) <= NODES_MAX {
            return Ok(());
        }
        let detail = format!("The limits are {DEPTH_MAX} levels and {NODES_MAX} terms.");
        Err(Error::new(code::STATEMENT_TOO_COMPLEX, "expression is too complex")
            .with_detail(detail))
    }

    /// Returns the greatest volatility in the tree.
    pub fn volatility(&self) -> Volatility {
        let mut greatest = Volatility::Immutable;
        self.walk(&mut |node| greatest = greatest.max(node.own_volatility()));
        greatest
    }

    pub(super) fn own_volatility(&self) -> Volatility {
        match &self.kind {
            Kind::Call { function, args } => function.signature().volatility_with(args),
            Kind::Quantified { test: inner, .. } | Kind::MapArray { element: inner, .. } => {
                inner.volatility()
            }
            _ => Volatility::Immutable,
        }
    }

    /// Whether some row may make the evaluation fail.
    pub fn can_fail(&self) -> bool {
        let mut can_fail = false;
        self.walk(&mut |node| {
            can_fail |= match &node.kind {
                Kind::Call { function, .. } => !function.signature().is_total,
                Kind::Quantified { test, .. } => test.can_fail(),
                Kind::MapArray { .. } => true,
                _ => false,
            };
        });
        can_fail
    }

    /// Whether this node is NULL whenever one of its children is.
    pub fn is_strict(&self) -> bool {
        match &self.kind {
            Kind::Call { function, .. } => function.is_strict(),
            Kind::Compare { op, .. } => *op != Comparison::NotDistinct,
            Kind::Cast(_) | Kind::Not(_) | Kind::MapArray { .. } | Kind::Field { .. } => true,
            _ => false,
        }
    }

    #[inline]
    pub fn as_column(&self) -> Option<usize> {
        if let Kind::Column(index) = self.kind { Some(index) } else { None }
    }

    pub fn as_constant(&self) -> Option<&Value> {
        if let Kind::Constant(value) = &self.kind { Some(value) } else { None }
    }

    /// Whether `ty` is an enum, and this may be a text that has no place in its order.
    pub fn is_outside_enum(&self, ty: &Type) -> bool {
        ty.labels().is_some_and(|labels| match &self.kind {
            Kind::Constant(Value::String(text)) => !labels.contains(text),
            Kind::Constant(_) | Kind::Parameter(_) => false,
            _ => self.ty.labels().is_none_or(|own| own.iter().any(|it| !labels.contains(it))),
        })
    }

    /// Returns the sides of an equality, and whether NULL equals NULL. Equal values of the two
    /// sides have equal sort keys.
    pub fn as_equality(&self) -> Option<(&Scalar, &Scalar, bool)> {
        let Kind::Compare { op, left, right } = &self.kind else { return None };
        let is_null_safe = *op == Comparison::NotDistinct;
        (is_null_safe || *op == Comparison::Eq)
            .then(|| (left.uncast(), right.uncast(), is_null_safe))
    }

    /// Skips casts that change neither the value nor its sort key.
    pub fn uncast(&self) -> &Scalar {
        let is_padded = |ty: &Type| ty.contains(|ty| matches!(ty, Type::Bpchar(_)));
        match &self.kind {
            Kind::Cast(inner) if is_padded(&inner.ty) == is_padded(&self.ty) => inner.uncast(),
            _ => self,
        }
    }
}
