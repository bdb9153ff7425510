//! From the text of a condition to an [`Expression`], by recursive descent over the grammar of CEL.

use std::ops::Range;

use regatta_types::Words;

use super::datum::Datum;
use super::expression::{Expression, Field, Function, Kind, Loop, Macro, Operator};
use super::lex::{self, Token, syntax_error};
use crate::diagnostic::{Problem, suggestion};

/// How deep brackets, calls and conditionals may be nested: parsing takes a dozen stack frames for each level.
pub(super) const NESTED_MAX: usize = 40;

/// How many operations may each be an operand of the next, as in `a + b + c`: evaluating takes stack frames for each.
pub(super) const DEPTH_MAX: usize = 100;

type Parsed<T = Expression> = Result<T, Problem>;

/// Parses a whole condition.
///
/// # Errors
/// The first place that is not valid.
pub(super) fn parse(source: &str) -> Parsed {
    let mut parser = Parser { source, token: Token::End, span: 0..0, end: 0, nested: 0, parts: 0 };
    parser.advance()?;
    let expression = parser.expression()?;
    if matches!(parser.token, Token::End) { Ok(expression) } else { Err(parser.unexpected()) }
}

/// Binary operators. Those of a row bind equally, and tighter than those of the rows before.
const BINARY: [&[&str]; 3] = [&["==", "!=", "<", "<=", ">", ">=", "in"], &["+", "-"], &["*", "/", "%"]];

struct Parser<'a> {
    source: &'a str,
    /// The next token, and where it is.
    token: Token<'a>,
    span: Range<usize>,
    /// Where the last token that was taken ends.
    end: usize,
    /// How many expressions are being parsed, each a part of the one before.
    nested: usize,
    /// How many expressions have been made.
    parts: usize,
}

impl<'a> Parser<'a> {
    /// `a ? b : c`, and everything that binds tighter.
    fn expression(&mut self) -> Parsed {
        self.deeper(Self::conditional)
    }

    fn conditional(&mut self) -> Parsed {
        let start = self.span.start;
        let mut expression = self.logical("||", Kind::Any, |parser| {
            parser.logical("&&", Kind::All, |parser| parser.binary(&BINARY))
        })?;
        if self.takes("?")? {
            let yes = self.expression()?;
            self.expect(":")?;
            let no = self.expression()?;
            let depth = expression.depth.max(yes.depth).max(no.depth);
            let kind = Kind::Conditional(Box::new(expression), Box::new(yes), Box::new(no));
            expression = self.node(start, depth, kind)?;
        }
        Ok(expression)
    }

    /// Parses a part of the expression that is being parsed.
    fn deeper(&mut self, part: fn(&mut Self) -> Parsed) -> Parsed {
        self.nested += 1;
        if self.nested > NESTED_MAX {
            let message = format!("more than {NESTED_MAX} expressions are nested");
            return Err(syntax_error(self.span.clone(), &message));
        }
        let part = part(self)?;
        self.nested -= 1;
        Ok(part)
    }

    /// Operands between the same logical operator.
    fn logical(
        &mut self,
        operator: &'static str,
        kind: fn(Vec<Expression>) -> Kind,
        operand: impl Fn(&mut Self) -> Parsed,
    ) -> Parsed {
        let start = self.span.start;
        let first = operand(self)?;
        if !self.is_at(operator) {
            return Ok(first);
        }
        let mut operands = vec![first];
        while self.takes(operator)? {
            operands.push(operand(self)?);
        }
        self.node(start, deepest(&operands), kind(operands))
    }

    /// Operands between the operators of the first row, from left to right.
    fn binary(&mut self, rows: &[&[&str]]) -> Parsed {
        let Some((operators, tighter)) = rows.split_first() else { return self.unary() };
        let start = self.span.start;
        let mut left = self.binary(tighter)?;
        while let Token::Symbol(name) | Token::Word(name) = self.token
            && operators.contains(&name)
            && let Some(operator) = Operator::from_name(name)
        {
            self.advance()?;
            let right = self.binary(tighter)?;
            let depth = left.depth.max(right.depth);
            left = self.node(start, depth, Kind::Binary(operator, Box::new(left), Box::new(right)))?;
        }
        Ok(left)
    }

    fn unary(&mut self) -> Parsed {
        let start = self.span.start;
        let kind: fn(Box<Expression>) -> Kind = match self.token {
            Token::Symbol("!") => Kind::Not,
            Token::Symbol("-") => Kind::Negate,
            _ => return self.postfix(),
        };
        let is_minus = self.is_at("-");
        self.advance()?;
        // The smallest `int` is too large without its sign.
        if is_minus && matches!(self.token, Token::Whole(whole) if whole == i64::MIN.unsigned_abs()) {
            self.advance()?;
            return self.node(start, 0, Kind::Literal(Datum::Int(i64::MIN)));
        }

        let operand = self.deeper(Self::unary)?;
        self.node(start, operand.depth, kind(Box::new(operand)))
    }

    /// A value, with the fields, indexes and calls behind it.
    fn postfix(&mut self) -> Parsed {
        let start = self.span.start;
        let mut expression = self.primary()?;
        loop {
            if self.takes("[")? {
                let index = self.expression()?;
                self.expect("]")?;
                let depth = expression.depth.max(index.depth);
                expression = self.node(start, depth, Kind::Index(Box::new(expression), Box::new(index)))?;
            } else if self.takes(".")? {
                let (name, span) = self.word()?;
                expression = if self.is_at("(") {
                    self.call(start, name, span, Some(expression))?
                } else {
                    let depth = expression.depth;
                    let field = Field { name: name.into(), span };
                    self.node(start, depth, Kind::Field(Box::new(expression), field))?
                };
            } else {
                return Ok(expression);
            }
        }
    }

    fn primary(&mut self) -> Parsed {
        let start = self.span.start;
        match self.token.clone() {
            Token::Literal(value) => {
                self.advance()?;
                self.node(start, 0, Kind::Literal(value))
            }
            Token::Whole(whole) => {
                let int = i64::try_from(whole).map_err(|_| lex::too_large(self.span.clone()))?;
                self.advance()?;
                self.node(start, 0, Kind::Literal(Datum::Int(int)))
            }
            Token::Word("in") => Err(self.unexpected()),
            Token::Word(_) => {
                let (name, span) = self.word()?;
                let kind = match name {
                    _ if self.is_at("(") => return self.call(start, name, span, None),
                    "true" | "false" => Kind::Literal(Datum::Bool(name == "true")),
                    "null" => Kind::Literal(Datum::Null),
                    _ => Kind::Variable(name.to_owned()),
                };
                self.node(start, 0, kind)
            }
            Token::Symbol("(") => {
                self.advance()?;
                let inner = self.expression()?;
                self.expect(")")?;
                Ok(inner)
            }
            Token::Symbol("[") => {
                self.advance()?;
                let elements = self.list("]", Self::expression)?;
                self.node(start, deepest(&elements), Kind::List(elements))
            }
            Token::Symbol("{") => {
                self.advance()?;
                let entries = self.list("}", |parser| {
                    let key = parser.expression()?;
                    parser.expect(":")?;
                    Ok((key, parser.expression()?))
                })?;
                let depth = entries.iter().map(|(key, value)| key.depth.max(value.depth)).max();
                self.node(start, depth.unwrap_or(0), Kind::Map(entries))
            }
            Token::Quoted(_) | Token::Symbol(_) | Token::End => Err(self.unexpected()),
        }
    }

    /// A call, behind its name: a function or a macro.
    fn call(&mut self, start: usize, name: &str, span: Range<usize>, target: Option<Expression>) -> Parsed {
        self.expect("(")?;
        let mut arguments = self.list(")", Self::expression)?;
        let depth = deepest(&arguments).max(target.as_ref().map_or(0, |target| target.depth));
        let misused =
            |help: String| Problem::new(span.clone(), format!("`{name}` has the wrong arguments")).help(help);
        if name == "has" {
            let field =
                arguments.pop().filter(|_| target.is_none() && arguments.is_empty()).map(|field| field.kind);
            let Some(Kind::Field(operand, field)) = field else {
                return Err(misused("for example `has(received.sink)`".to_owned()));
            };
            return self.node(start, depth, Kind::Has(operand, field));
        }
        if let Some(kind) = Macro::from_name(name).or((name == "existsOne").then_some(Macro::ExistsOne)) {
            let mut parts = arguments.into_iter();
            let variable = match parts.next().map(|variable| variable.kind) {
                Some(Kind::Variable(variable)) => Some(variable),
                _ => None,
            };
            let found = match (target, variable, parts.next(), parts.next(), parts.next()) {
                (Some(range), Some(variable), Some(body), None, None) => {
                    Some(Loop { kind, range, variable, only_if: None, body })
                }
                (Some(range), Some(variable), only_if @ Some(_), Some(body), None) if kind == Macro::Map => {
                    Some(Loop { kind, range, variable, only_if, body })
                }
                _ => None,
            };
            let found = found.ok_or_else(|| misused(format!("for example `nodes.{name}(n, n.running)`")))?;
            return self.node(start, depth, Kind::Macro(Box::new(found)));
        }
        let Some(function) = Function::from_name(name) else {
            let macros = Macro::ALL.iter().map(|known| known.name()).chain(["has"]);
            let known = Function::ALL.iter().map(|known| known.name()).chain(macros);
            let help = suggestion(name, known, "functions");
            return Err(Problem::new(span, format!("unknown function `{name}`")).help(help));
        };
        let all: Vec<Expression> = target.into_iter().chain(arguments).collect();
        if !function.arguments().contains(&all.len()) {
            return Err(misused(format!("for example `{}`", function.example())));
        }
        self.node(start, depth, Kind::Call(function, all))
    }

    /// Elements between commas, up to and with `close`. A list or a map may end with a comma.
    fn list<T>(&mut self, close: &'static str, element: fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut all = Vec::new();
        while !self.takes(close)? {
            if !all.is_empty() {
                self.expect(",")?;
                if close != ")" && self.takes(close)? {
                    break;
                }
            }
            all.push(element(self)?);
        }
        Ok(all)
    }

    /// An expression from `start` to the last token that was taken, over parts that are `depth` deep.
    fn node(&mut self, start: usize, depth: usize, kind: Kind) -> Parsed {
        let span = start..self.end;
        if depth >= DEPTH_MAX {
            return Err(syntax_error(span, &format!("more than {DEPTH_MAX} operations are nested")));
        }
        self.parts += 1;
        Ok(Expression { kind, span, depth: depth + 1, id: self.parts })
    }

    fn word(&mut self) -> Parsed<(&'a str, Range<usize>)> {
        let (Token::Word(word) | Token::Quoted(word)) = self.token else { return Err(self.unexpected()) };
        let span = self.span.clone();
        self.advance()?;
        Ok((word, span))
    }

    fn is_at(&self, symbol: &str) -> bool {
        matches!(self.token, Token::Symbol(next) if next == symbol)
    }

    fn takes(&mut self, symbol: &'static str) -> Parsed<bool> {
        let found = self.is_at(symbol);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    fn expect(&mut self, symbol: &'static str) -> Parsed<()> {
        if self.takes(symbol)? { Ok(()) } else { Err(self.unexpected()) }
    }

    fn unexpected(&self) -> Problem {
        let message = match &self.source[self.span.clone()] {
            "" => "it ends too early".to_owned(),
            found => format!("mismatched input '{found}'"),
        };
        syntax_error(self.span.clone(), &message)
    }

    /// Reads the next token.
    fn advance(&mut self) -> Parsed<()> {
        self.end = self.span.end;
        (self.token, self.span) = lex::token(self.source, self.end)?;
        Ok(())
    }
}

fn deepest(expressions: &[Expression]) -> usize {
    expressions.iter().map(|expression| expression.depth).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The expression with every operation in parentheses.
    fn grouped(source: &str) -> String {
        fn show(expression: &Expression, source: &str) -> String {
            let all = |parts: &[Expression], between: &str| {
                let parts: Vec<_> = parts.iter().map(|part| show(part, source)).collect();
                format!("({})", parts.join(between))
            };
            match &expression.kind {
                Kind::All(parts) => all(parts, " && "),
                Kind::Any(parts) => all(parts, " || "),
                Kind::Not(operand) => format!("(!{})", show(operand, source)),
                Kind::Negate(operand) => format!("(-{})", show(operand, source)),
                Kind::Binary(operator, left, right) => {
                    format!("({} {operator:?} {})", show(left, source), show(right, source))
                }
                Kind::Conditional(condition, yes, no) => {
                    format!("({} ? {} : {})", show(condition, source), show(yes, source), show(no, source))
                }
                _ => expression.text(source),
            }
        }
        show(&parse(source).expect(source), source)
    }

    #[test]
    fn operators_bind_as_in_cel() {
        assert_eq!(grouped("a || b && c == 1 + 2 * -3"), "(a || (b && (c Equal (1 Add (2 Multiply (-3))))))");
        assert_eq!(grouped("1 - 2 - 3 < 4"), "(((1 Subtract 2) Subtract 3) Less 4)");
        assert_eq!(grouped("!a.b && x in c ? 1 : d ? 2 : 3"), "(((!a.b) && (x In c)) ? 1 : (d ? 2 : 3))");
        assert_eq!(grouped("(a || b) && c"), "((a || b) && c)");
    }

    #[test]
    fn a_part_reads_as_it_was_written_without_the_parentheses_around_it() {
        let source = "a && (b ||\n  nodes\n    .all(n, n.running))";
        let Kind::All(parts) = parse(source).expect("valid").kind else { panic!("an `&&`") };
        assert_eq!(parts[1].text(source), "b || nodes.all(n, n.running)");
    }

    #[test]
    fn what_is_nested_too_deep_is_an_error_and_no_overflow() {
        for source in ["(".repeat(100_000), "!".repeat(100_000), "-1".repeat(1_000), "a.b".repeat(1_000)] {
            let error = parse(&source).expect_err("too deep");
            assert!(error.message.contains("nested"), "{}", error.message);
        }
        assert!(parse(&vec!["a"; 10_000].join(" && ")).is_ok(), "a long chain is not deep");
    }

    proptest! {
        #[test]
        fn no_text_makes_the_parser_panic(source in r#"([a-z0-9 .,'"()\[\]!&|<>=+*/?:é`%{}\\-]|all\(|in |//|\n|0x|'''|b'|\\u|\\x){0,40}"#) {
            if let Err(error) = parse(&source) {
                prop_assert!(source.get(error.span).is_some());
            }
        }
    }
}
