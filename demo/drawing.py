"""Draws the lines of a terminal as a static SVG."""

from collections.abc import Iterator, Sequence
from html import escape

from rich.console import Console
from rich.terminal_theme import SVG_EXPORT_THEME
from rich.text import Text

#: The terminal's width, in characters.
WIDTH = 92
#: Sizes in pixels.
CHARACTER, LINE, FONT, MARGIN, BAR = 8.4, 19, 14, 16, 30
BACKGROUND, FOREGROUND = "#1e2227", "#d7dae0"
_STYLE = f"""
text{{font:{FONT}px ui-monospace,SFMono-Regular,Menlo,Consolas,"DejaVu Sans Mono",monospace}}
text{{white-space:pre;fill:{FOREGROUND}}}
.b{{font-weight:700}}
"""


def command_rows(line: str) -> Iterator[Text]:
    """Yield the rows of a command with its prompt. Raises ValueError if a row is too wide."""
    for number, part in enumerate(line.split("\n")):
        text = Text(("> " if number else "$ ") + part, style="bold")
        if len(text) > WIDTH:
            raise ValueError(f"longer than {WIDTH} characters: {text}")
        yield text


def output_rows(lines: Sequence[str]) -> Iterator[Text]:
    """Yield the rows of a command's output with their colours, wrapped to the terminal's width."""
    with Console(width=WIDTH, quiet=True) as console:
        for line in lines:
            yield from Text.from_ansi(line).wrap(console, WIDTH)


def draw(rows: Sequence[Text]) -> str:
    """Return the SVG of a terminal window whose height fits its rows."""
    filled = {number: row for number, row in enumerate(rows) if row.plain.strip()}
    body = "".join(f"<g>{''.join(_texts(row, number * LINE + FONT))}</g>\n" for number, row in filled.items())
    across, down = round(WIDTH * CHARACTER), (max(filled) + 1) * LINE
    size = (across + 2 * MARGIN, down + BAR + MARGIN)
    dots = "".join(
        f'<circle cx="{MARGIN + 4 + 18 * place}" cy="17" r="5" fill="{colour}"/>'
        for place, colour in enumerate(("#ff5f57", "#febc2e", "#28c840"))
    )
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{size[0]}" height="{size[1]}" '
        f'viewBox="0 0 {size[0]} {size[1]}">\n<style>{_STYLE}</style>\n'
        f'<rect width="100%" height="100%" rx="8" fill="{BACKGROUND}"/>{dots}\n'
        f'<svg x="{MARGIN}" y="{BAR}" width="{across}" height="{down}">\n{body}</svg>\n</svg>\n'
    )


def _texts(text: Text, baseline: int) -> Iterator[str]:
    """Yield a <text> element for each styled span, with a fixed width that does not depend on the font."""
    place = 0
    for part in text.render(Console(quiet=True)):
        plain = part.text.rstrip("\n")
        left = place + len(plain) - len(plain.lstrip())
        place += len(plain)
        plain = plain.strip()
        if not plain:
            continue
        style = ' class="b"' if part.style and part.style.bold else ""
        if part.style and part.style.color:
            style += f' style="fill:{part.style.color.get_truecolor(SVG_EXPORT_THEME).hex}"'
        yield (
            f'<text x="{left * CHARACTER:.1f}" y="{baseline}" textLength="{len(plain) * CHARACTER:.1f}"'
            f"{style}>{escape(plain, quote=False)}</text>"
        )
