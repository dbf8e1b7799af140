"""check_links.py DIR - fails if a page in DIR refers to a file or an anchor that DIR lacks.

Links to other hosts are not followed.  Scripts, styles and images must not come from one.
"""

import os
import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors and the references of an HTML file."""

    def __init__(self, path):
        super().__init__()
        self.anchors = {""}
        self.references = set()
        self.feed(path.read_text("utf-8"))

    def handle_starttag(self, tag, attrs):
        for name, value in attrs:
            if name == "id":
                self.anchors.add(value)
            elif name in ("href", "src"):
                self.references.add((tag, value))


def problem(root, pages, path, tag, reference):
    """Returns what is wrong with a reference in the page at path, or None."""
    url = urlsplit(reference)
    if url.scheme or url.netloc:
        return None if tag == "a" else "loaded from another host"
    base = root if url.path.startswith("/") else path.parent
    target = Path(os.path.normpath(base / unquote(url.path).lstrip("/"))) if url.path else path
    if target.is_dir():
        target /= "index.html"
    if not target.is_relative_to(root) or not target.is_file():
        return "no such file"
    if target in pages and unquote(url.fragment) not in pages[target].anchors:
        return "no such anchor"
    return None


def main(root):
    pages = {path: Page(path) for path in sorted(root.rglob("*.html"))}
    broken = 0
    for path, page in pages.items():
        for tag, reference in sorted(page.references):
            if reason := problem(root, pages, path, tag, reference):
                print(f"{path.relative_to(root)}: {reference}: {reason}", file=sys.stderr)
                broken += 1
    print(f"{len(pages)} pages, {broken} broken links")
    return 1 if broken or not pages else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve()) if len(sys.argv) == 2 else __doc__)
