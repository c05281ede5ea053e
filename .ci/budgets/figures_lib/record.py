"""The written figures of all entries, and the files that they give."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from . import budgets, page, plots
from .budgets import Budget
from .page import Passage
from .sources import Figure


@dataclass(frozen=True)
class Place:
    """One written figure. A new budget has no number yet."""

    name: str
    figure: Figure
    number: str | None
    write: Callable[[str], None]

    def rounded(self, value: float) -> str:
        """Returns the number to write for a measured value."""
        if self.number is None:
            return budgets.first_number(value)
        return page.format_like(self.number, value)


class Record:
    """The pages and the data file, in memory."""

    def __init__(self, entries: Iterable[Passage | Budget], read: Callable[[str], str]) -> None:
        listed = list(entries)
        self.passages = [it for it in listed if isinstance(it, Passage)]
        self.budgets = [it for it in listed if isinstance(it, Budget)]
        self.pages = {passage.file: read(passage.file) for passage in self.passages}
        self.numbers = budgets.parse(read(budgets.FILE))

    def places(self) -> Iterator[Place]:
        """All figures. Fails if a page lacks a passage, or two budgets have one name."""
        for passage in self.passages:
            for index, figure in enumerate(passage.figures):
                number = page.find(self.pages[passage.file], passage.after, index)[0]
                if figure is not None:
                    write = partial(self._write_passage, passage, index)
                    yield Place(f"{passage.file}: {passage.after}", figure, number, write)
        seen = set()
        for budget in self.budgets:
            for key, figure in budget.figures().items():
                name = f"{budgets.FILE}: {' / '.join(key)}"
                if key in seen:
                    raise LookupError(f"two budgets have the name {name}")
                seen.add(key)
                yield Place(name, figure, self.numbers.get(key), partial(self._write_budget, key))

    def files(self, drawn: Sequence[plots.Plot]) -> Iterator[tuple[str, str]]:
        """Each file with the content that it should have. Plots can fail, so they come last."""
        yield from self.pages.items()
        data = budgets.render(self.budgets, self.numbers)
        yield budgets.FILE, data
        for plot in drawn:
            yield plot.file, plots.draw(plot, budgets.parse(data))

    def _write_passage(self, passage: Passage, index: int, number: str) -> None:
        text = self.pages[passage.file]
        self.pages[passage.file] = page.replace(text, passage.after, index, number)

    def _write_budget(self, key: budgets.Key, number: str) -> None:
        self.numbers[key] = number
