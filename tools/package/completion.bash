# Bash completion for larder, larder-master and larder-volume.
# The commands and options are taken from the output of --help.
# shellcheck shell=bash

_larder()
{
    local program=${1/#\~/$HOME} word=$2 before=$3 command= commands= help argument words i
    COMPREPLY=()
    help=$("$program" --help 2>/dev/null) || return
    if [[ ${program##*/} == larder ]]; then
        commands=$(sed -nE 's/^  ([a-z][a-z0-9-]*) .*/\1/p' <<<"$help")
        for ((i = 1; i < COMP_CWORD; i++)); do
            if [[ ${COMP_WORDS[i - 1]} != [-=]* && $'\n'$commands$'\n' == *$'\n'"${COMP_WORDS[i]}"$'\n'* ]]; then
                command=${COMP_WORDS[i]}
                help=$("$program" help "$command" 2>/dev/null)
                break
            fi
        done
    fi

    # Bash splits --name=value into three words.
    [[ $before != = ]] || before=${COMP_WORDS[COMP_CWORD - 2]}
    [[ ! $before =~ ^-[a-zA-Z0-9-]+$ ]] ||
        argument=$(sed -nE "s/^ {2,6}($before, --[a-z0-9-]+|(-., )?$before) ([^ ]+).*/\\3/p" <<<"$help")

    if [[ ${argument-} == *'|'* ]]; then
        words=${argument//|/$'\n'}
    elif [[ ${argument-} == DIR ]]; then
        compopt -o dirnames
    elif [[ ${argument-} == FILE ]]; then
        compopt -o default
    elif [[ ${argument-} ]]; then
        return
    elif [[ $word == -* && $commands && ! $command ]]; then
        words="--master --store --tls-ca --credentials --secret --proxy --help --version"
    elif [[ $word == -* ]]; then
        words=$(sed -nE 's/^ {2,6}(-., )?(--[a-z0-9-]+).*/\2/p' <<<"$help"; grep -oE -e '--no-[a-z0-9-]+' <<<"$help")
    elif [[ $command == help || (! $command && $before != -*) ]]; then
        words=$commands
    else
        compopt -o default
    fi
    mapfile -t COMPREPLY < <(compgen -W "${words-}" -- "$word")
}
complete -F _larder larder larder-master larder-volume
