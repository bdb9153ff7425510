//! Users' text in XML, SVG and HTML.

use crate::printable;

/// The text as the content of an element or as the value of an attribute in double quotes.
///
/// Characters that XML cannot hold become visible signs, as in [`printable()`].
#[must_use]
pub fn escaped(text: &str) -> String {
    printable(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_and_control_characters_become_text() {
        assert_eq!(escaped("<a b=\"&lt;\">\u{1}"), "&lt;a b=&quot;&amp;lt;&quot;&gt;␁");
    }
}
