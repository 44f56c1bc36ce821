# Prepares a page of the manual for lowdown. man cannot follow links, so each link becomes a citation in the
# form that the programs' messages use. For example, a link to the heading "Terms" becomes
#     'Terms' in larder-concepts(7)             if the text of the link is that heading, and otherwise
#     TEXT (see larder-concepts(7), 'Terms')
# The sections of a second file, which has the options of a command, are appended to the page.
# Usage: awk -v manual=DIR -f man-source.awk PAGE [COMMAND_PAGE]

function exists(file,    line, found) {
    found = (getline line <file) >= 0
    close(file)
    return found
}

# Returns the path without "." and "..", which are resolved by name.
function normalize(path,    parts, count, kept, depth, i, result) {
    count = split(path, parts, "/")
    for (i = 1; i <= count; i++)
        if (parts[i] == ".." && depth && kept[depth] != "..")
            depth--
        else if (parts[i] != "." && parts[i] != "")
            kept[++depth] = parts[i]
    for (i = 1; i <= depth; i++)
        result = result (i > 1 ? "/" : "") kept[i]
    return result
}

# Returns the heading of the file that has this anchor.
function heading(file, anchor,    line, fenced, slug, found) {
    while (found == "" && (getline line <file) > 0) {
        if (line ~ /^ *```/)
            fenced = !fenced
        if (fenced || !sub(/^#+ +/, "", line))
            continue
        slug = tolower(line)
        gsub(/[^a-z0-9_ -]/, "", slug)
        gsub(/ /, "-", slug)
        if (slug == anchor)
            found = line
    }
    close(file)
    return found
}

# Returns NAME(SECTION) for a path relative to the manual, or "" if the path is not a page.
function citation(path,    name) {
    if (path == "README.md")
        return "larder-manual(7)"
    if (path == "commands/README.md")
        return "larder(1)"
    name = path
    if (path ~ /^\.\.\// || !sub(/\.md$/, "", name))
        return ""
    if (sub(/^commands\/larder-/, "larder-", name))
        return name "(8)"
    if (sub(/^commands\//, "larder-", name))
        return name (exists(manual "/" name ".8.md") ? "(8)" : "(1)")
    sub(/^.*\//, "", name)
    sub(/\./, "(", name)
    return name ")"
}

function replace_link(text, target,    anchor, path, page, title, plain) {
    if (target ~ /^[a-z]+:/)
        return text == target ? text : text " (" target ")"
    if (match(target, /#.*/)) {
        anchor = substr(target, RSTART + 1)
        target = substr(target, 1, RSTART - 1)
    }
    path = target == "" ? self : normalize(folder "/" target)
    page = citation(path)
    if (page == "") {
        path = normalize("tools/manual/" path)
        plain = text
        gsub(/`/, "", plain)
        return plain == path ? "`" path "` in the source tree" : text " (`" path "` in the source tree)"
    }
    if (anchor != "")
        title = heading(manual "/" path, anchor)
    # The options of a command are appended to its guide, if it has one.
    if (title == "" && path ~ /^commands\// && page == citation(self))
        title = path == "commands/README.md" ? "Commands" : "Options"
    if (page == citation(self))
        return title == "" ? text : text == title ? "'" title "'" : text " (see '" title "')"
    if (self == "commands/README.md" && path ~ /^commands\//)
        return page
    if (text == page)
        return title == "" ? page : page ", '" title "'"
    if (text == title)
        return "'" title "' in " page
    return text " (see " page (title == "" ? "" : ", '" title "'") ")"
}

# Replaces the links and pictures in a line, except in code spans.
function replace_links(line,    result, found, middle) {
    while (match(line, /`[^`]*`|!?\[([^]`[]|`[^`]*`)*\]\([^)]*\)/)) {
        result = result substr(line, 1, RSTART - 1)
        found = substr(line, RSTART, RLENGTH)
        line = substr(line, RSTART + RLENGTH)
        if (found !~ /^`/) {
            middle = match(found, /\]\([^)]*\)$/)
            if (found ~ /^!/)
                found = "(Picture: " substr(found, 3, middle - 3) ")"
            else
                found = replace_link(substr(found, 2, middle - 2), substr(found, middle + 2, RLENGTH - 3))
        }
        result = result found
    }
    return result line
}

FNR == 1 {
    self = substr(FILENAME, length(manual) + 2)
    folder = self
    sub(/[^\/]*$/, "", folder)
    skipping = NR > 1
    if (skipping)
        print ""
}
/^## / { skipping = 0 }
skipping { next }

/^ *```/ { fenced = !fenced }
fenced || /^ *```/ { print; next }
/^<!--.*-->$/ { next }

# The title becomes the section NAME, so the text that follows it needs a heading.
FNR == 1 {
    sub(/^# /, "## NAME\n\n")
    print
    after_title = 1
    next
}
after_title && NF {
    if ($0 !~ /^## /)
        print "## DESCRIPTION\n"
    after_title = 0
}

{ print replace_links($0) }
