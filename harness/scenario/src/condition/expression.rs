//! A parsed condition.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use regatta_types::words;

use super::datum::Datum;
use super::lex;

/// A part of a condition, with its place in the source in bytes, without parentheses around it.
#[derive(Debug, Clone)]
pub(super) struct Expression {
    pub(super) kind: Kind,
    pub(super) span: Range<usize>,
    /// The height of the tree below, this expression included.
    pub(super) depth: usize,
    /// Its number within the condition. The whole condition has the highest.
    pub(super) id: usize,
}

#[derive(Debug, Clone)]
pub(super) enum Kind {
    Literal(Datum),
    /// A variable of the observation, or of a macro around this expression.
    Variable(String),
    /// `[a, b]`.
    List(Vec<Expression>),
    /// `{'key': value}`.
    Map(Vec<(Expression, Expression)>),
    /// `operand.field`.
    Field(Box<Expression>, Field),
    /// `has(operand.field)`.
    Has(Box<Expression>, Field),
    /// `operand[index]`.
    Index(Box<Expression>, Box<Expression>),
    Not(Box<Expression>),
    Negate(Box<Expression>),
    /// `a && b && c`.
    All(Vec<Expression>),
    /// `a || b || c`.
    Any(Vec<Expression>),
    Binary(Operator, Box<Expression>, Box<Expression>),
    /// `condition ? yes : no`.
    Conditional(Box<Expression>, Box<Expression>, Box<Expression>),
    /// `size(a)` and `a.size()` are the same.
    Call(Function, Vec<Expression>),
    Macro(Box<Loop>),
}

/// The name behind a dot.
#[derive(Debug, Clone)]
pub(super) struct Field {
    pub(super) name: Arc<str>,
    pub(super) span: Range<usize>,
}

/// `range.all(variable, body)` and the other macros over lists.
#[derive(Debug, Clone)]
pub(super) struct Loop {
    pub(super) kind: Macro,
    pub(super) range: Expression,
    pub(super) variable: String,
    /// The filter: the second of three arguments of `map`.
    pub(super) only_if: Option<Expression>,
    pub(super) body: Expression,
}

words! {
    pub(super) enum Macro {
        All = "all",
        Exists = "exists",
        ExistsOne = "exists_one",
        Filter = "filter",
        Map = "map",
    }
}

words! {
    pub(super) enum Operator {
        Equal = "==",
        NotEqual = "!=",
        Less = "<",
        LessOrEqual = "<=",
        Greater = ">",
        GreaterOrEqual = ">=",
        In = "in",
        Add = "+",
        Subtract = "-",
        Multiply = "*",
        Divide = "/",
        Remainder = "%",
    }
}

words! {
    pub(super) enum Function {
        Size = "size",
        Contains = "contains",
        StartsWith = "startsWith",
        EndsWith = "endsWith",
        Matches = "matches",
        Extract = "extract",
        Encode = "encode",
        Max = "max",
        Min = "min",
        Int = "int",
        Uint = "uint",
        Double = "double",
        String = "string",
        Bytes = "bytes",
        Bool = "bool",
        Type = "type",
        Dyn = "dyn",
    }
}

impl Function {
    /// The number of arguments, including the one before the dot.
    pub(super) const fn arguments(self) -> RangeInclusive<usize> {
        match self {
            Self::Contains | Self::StartsWith | Self::EndsWith | Self::Matches | Self::Extract => 2..=2,
            Self::Max | Self::Min => 1..=usize::MAX,
            _ => 1..=1,
        }
    }

    /// What its arguments must be, for messages.
    pub(super) const fn takes(self) -> &'static str {
        match self {
            Self::Size => "a list, a map, a text or bytes",
            Self::Contains | Self::StartsWith | Self::EndsWith | Self::Matches | Self::Extract => "a text",
            Self::Max | Self::Min => "numbers or texts, or one list of them",
            Self::Int => "a number in the range of `int`",
            Self::Uint => "a number in the range of `uint`",
            Self::Double => "a number",
            Self::Encode => "a text or a whole number",
            Self::Bytes => "a text or bytes",
            Self::Bool => "`'true'` or `'false'`",
            Self::String => "UTF-8",
            Self::Type | Self::Dyn => "a value",
        }
    }

    /// A call of it, for messages.
    pub(super) fn example(self) -> String {
        let name = self.name();
        match self {
            Self::Contains | Self::StartsWith | Self::EndsWith | Self::Matches | Self::Extract => {
                format!("nodes[0].name.{name}('n')")
            }
            Self::Max | Self::Min => format!("{name}(nodes.map(n, n.nodes_down))"),
            Self::Size => "nodes.size()".to_owned(),
            _ => format!("{name}(value)"),
        }
    }
}

impl Expression {
    /// The text of this part on one line.
    pub(super) fn text(&self, source: &str) -> String {
        text_of(&source[self.span.clone()])
    }
}

/// A part of a condition on one line, without its comments.
pub(super) fn text_of(part: &str) -> String {
    let mut code = String::new();
    let mut end = 0;
    for comment in lex::quoted(part).into_iter().filter(|place| part[place.start..].starts_with("//")) {
        code.push_str(&part[end..comment.start]);
        code.push('\n');
        end = comment.end;
    }
    code.push_str(&part[end..]);

    let mut text = String::new();
    for line in code.lines().map(str::trim).filter(|line| !line.is_empty()) {
        // A method call may begin a line.
        if !text.is_empty() && !line.starts_with('.') {
            text.push(' ');
        }
        text.push_str(line);
    }
    text
}
