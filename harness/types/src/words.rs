//! Enums whose values are words.

/// An enum whose values are words in a file or a condition.
pub trait Words: Copy + 'static {
    /// Every value, the default first.
    const ALL: &'static [Self];

    /// The word for it.
    fn name(self) -> &'static str;

    /// The value with this word.
    fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|value| value.name() == name)
    }
}

/// Defines such an enum: each value with its word, the default first.
#[macro_export]
macro_rules! words {
    (
        $(#[$of_enum:meta])*
        $vis:vis enum $name:ident { $($(#[$of_value:meta])* $value:ident = $word:literal,)+ }
    ) => {
        $(#[$of_enum])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        $vis enum $name { $($(#[$of_value])* $value,)+ }

        impl $name {
            /// The word for it.
            #[must_use]
            $vis const fn name(self) -> &'static str {
                match self { $(Self::$value => $word,)+ }
            }
        }

        impl Default for $name {
            fn default() -> Self {
                <Self as $crate::Words>::ALL[0]
            }
        }

        impl $crate::Words for $name {
            const ALL: &'static [Self] = &[$(Self::$value,)+];

            fn name(self) -> &'static str {
                self.name()
            }
        }
    };
}
