//! Finds the invisible characters that belong to the spelling of a word or an emoji.
//!
//! Elsewhere they would hide a difference between two names. The web page has the same rules.

const NON_JOINER: char = '\u{200c}';
const JOINER: char = '\u{200d}';
/// Five tag letters and the end tag after a black flag make the flag of a region, such as Scotland.
const BLACK_FLAG: char = '\u{1f3f4}';
const TAG_LETTERS: usize = 5;
const END_TAG: char = '\u{e007f}';

fn is_tag_letter(char: char) -> bool {
    matches!(char, '\u{e0061}'..='\u{e007a}')
}

/// Returns true for the blocks of the scripts in which a joiner changes the shape of letters:
/// Arabic, Syriac, N'Ko, those of India and Sri Lanka, Myanmar, Khmer and Mongolian.
fn is_of_joining_script(char: char) -> bool {
    matches!(char,
        '\u{620}'..='\u{77f}' | '\u{7c0}'..='\u{7ff}' | '\u{860}'..='\u{dff}' | '\u{1000}'..='\u{109f}'
        | '\u{1780}'..='\u{17ff}' | '\u{1820}'..='\u{18af}')
}

/// Returns true for the blocks of symbols and emoji, with their skin tones.
fn is_pictograph(char: char) -> bool {
    matches!(char, '\u{2190}'..='\u{2bff}' | '\u{1f000}'..='\u{1faff}')
}

/// Returns true if the character can be spelling in some place.
pub(crate) fn can_be_spelling(char: char) -> bool {
    matches!(char, NON_JOINER | JOINER | END_TAG) || is_tag_letter(char)
}

/// Returns true if an invisible character is spelling between these two texts.
pub(crate) fn is_spelling(before: &str, char: char, after: &str) -> bool {
    match char {
        NON_JOINER | JOINER if before.ends_with(is_of_joining_script) => true,
        JOINER => {
            let emoji = before.strip_suffix('\u{fe0f}').unwrap_or(before);
            emoji.ends_with(is_pictograph) && after.starts_with(is_pictograph)
        }
        _ if char == END_TAG || is_tag_letter(char) => {
            let earlier = || before.chars().rev().take(TAG_LETTERS + 1);
            let letters = earlier().take_while(|it| is_tag_letter(*it)).count();
            let mut rest = [char].into_iter().chain(after.chars());
            letters <= TAG_LETTERS
                && earlier().nth(letters) == Some(BLACK_FLAG)
                && (letters..TAG_LETTERS).all(|_| rest.next().is_some_and(is_tag_letter))
                && rest.next() == Some(END_TAG)
        }
        _ => false,
    }
}
