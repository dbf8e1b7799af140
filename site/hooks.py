"""MkDocs hooks that render pages written for GitHub without changes to their source.

MkDocs runs once for each manual, on the same pages.  The variable MG_MANUAL selects the manual.
"""

import os
import posixpath
import re
from pathlib import Path
from typing import NamedTuple

from mkdocs.exceptions import PluginError


class Manual(NamedTuple):
    title: str
    folder: str  # below build/site
    home: str  # the page that becomes index.html
    contents: str  # the page whose lists are the navigation


USER = Manual("mgrepl", "", "README.md", "docs/README.md")
DEVELOPER = Manual(
    "mgrepl developer's manual", "developer", "docs/internals/README.md", "docs/internals/README.md"
)
MANUAL = {"user": USER, "developer": DEVELOPER}[os.environ["MG_MANUAL"]]

DECISIONS = "docs/decisions/README.md"
SOURCE_FOLDERS = ("src/", "bgworkers/", "packaging/")
DEVELOPER_PATHS = SOURCE_FOLDERS + (
    "docs/internals/", "docs/decisions/", "test/", "site/", "CONTRIBUTING.md"
)
LIST_ITEM = re.compile(r"^- \[(.+?)\]\(([^)#]+\.md)\)", re.M)
TABLE_ROW = re.compile(r"^\| \[.+?\]\(([^)#]+\.md)\)", re.M)
UNRESOLVED_LINK = re.compile(r'(?<=<a href=")[^":#]+\.md(?=["#])')


def anchor(heading, separator):
    """Returns the anchor that GitHub gives a heading."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def manual_of(page):
    return DEVELOPER if page.startswith(DEVELOPER_PATHS) else USER


def resolve(page, link):
    """Returns the path from the repository's root of a link's target."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), link))


def location(page):
    """Returns the path of the rendered page below build/site."""
    manual = manual_of(page)
    name = "index" if page == manual.home else re.sub(r"\bREADME$", "index", page[:-3])
    return posixpath.join(manual.folder, f"{name}.html")


def navigation(root):
    """Returns a section for each heading of the table of contents, which must be complete."""
    sections = [{"Overview": MANUAL.home}]
    if MANUAL.contents != MANUAL.home:
        sections.append({"Contents": MANUAL.contents})
    listed = {MANUAL.home, MANUAL.contents}
    for part in (root / MANUAL.contents).read_text("utf-8").split("\n## ")[1:]:
        items = [(title, resolve(MANUAL.contents, link)) for title, link in LIST_ITEM.findall(part)]
        if items:
            sections.append({part.partition("\n")[0]: [{title: page} for title, page in items]})
        listed.update(page for _, page in items)

    pages = {path.relative_to(root).as_posix() for path in root.rglob("*.md")}
    pages = {page for page in pages if manual_of(page) == MANUAL}
    if MANUAL == DEVELOPER:
        records = TABLE_ROW.findall((root / DECISIONS).read_text("utf-8"))
        listed.update(resolve(DECISIONS, link) for link in records)
        folders = sorted(posixpath.dirname(p) for p in pages if p.startswith(SOURCE_FOLDERS))
        sections.append({"Source folders": [{name: f"{name}/README.md"} for name in folders]})
        listed.update(f"{name}/README.md" for name in folders)

    problems = [
        f"{page} is not listed in {DECISIONS if '/decisions/' in page else MANUAL.contents}"
        for page in sorted(pages - listed)
    ]
    problems += [f"{page} is listed, but is no page of this manual" for page in listed - pages]
    if problems:
        raise PluginError("\n".join(problems))
    return sections


def on_config(config):
    config["site_name"] = MANUAL.title
    config["site_dir"] = os.path.join(config["site_dir"], MANUAL.folder)
    config["nav"] = navigation(Path(config["docs_dir"]))
    config["mdx_configs"]["toc"]["slugify"] = anchor
    return config


def on_files(files, config):
    """Removes the other manual's pages, which keeps them out of the search."""
    for file in list(files.documentation_pages()):
        if manual_of(file.src_uri) != MANUAL:
            files.remove(file)
        elif file.src_uri == MANUAL.home:
            file.url = file.dest_uri = "index.html"
            file.abs_dest_path = os.path.join(config["site_dir"], file.dest_uri)
    return files


def on_page_content(html, page, **_):
    """Points links to the other manual, which MkDocs has left unchanged, at its rendered pages."""
    source = page.file.src_uri
    here = posixpath.dirname(location(source)) or "."
    return UNRESOLVED_LINK.sub(
        lambda link: posixpath.relpath(location(resolve(source, link[0])), here), html
    )


def on_page_markdown(markdown, **_):
    """Indents the contents of list items by four columns, as Python-Markdown requires."""
    lines = []
    columns = []  # where the text of each open list item starts
    in_code = False
    has_blocks = False  # whether the current item contains a blank line
    for line in markdown.splitlines():
        text = line.lstrip(" ")
        indent = len(line) - len(text)
        if not text:
            has_blocks = True
            lines.append("")
            continue
        while not in_code and columns and indent < columns[-1]:
            columns.pop()
        if columns:
            line = " " * (4 * len(columns) + indent - columns[-1]) + text
        marker = not in_code and re.match(r"(-|\d{1,2}\.) ", text)
        if marker:
            if has_blocks:
                lines.append("")
            has_blocks = False
            columns.append(indent + marker.end())
        if text.startswith("```"):
            in_code = not in_code
        if text.startswith("|") and not in_code:
            # GitHub removes this escape even inside code, and Python-Markdown does not.
            line = re.sub(r"`[^`]*`", lambda code: code[0].replace(r"\|", "|"), line)
        lines.append(line)
    return "\n".join(lines)
