#compdef larder larder-master larder-volume
# Zsh completion for larder, larder-master and larder-volume.
# The commands and options are taken from the output of --help.

local program=${${(Q)words[1]}/#\~/$HOME} curcontext=$curcontext state state_descr help row text action
local MATCH MBEGIN MEND
local -a line specs match mbegin mend
local -A opt_args
help=$($program --help 2>/dev/null) || return

if [[ $service == larder ]]; then
    _arguments -C {-m,--master=}'[address of the master]:URL: ' --{tls-ca,credentials,secret}'=:FILE:_files' \
        '--store=[directory of the store]:DIR:_path_files -/' \
        '--proxy=[HTTP or SOCKS proxy]:URL: ' --help --version '(-): :->command' '(-)*:: :->arguments' && return
    if [[ $state == command || $words[1] == help ]]; then
        for row in ${(f)help}; do
            [[ $row =~ '^  ([a-z][a-z0-9-]*) +(.*)' ]] && specs+=("$match[1]:$match[2]")
        done
        _describe command specs
        return
    fi
    [[ $state == arguments ]] && help=$($program help $words[1] 2>/dev/null) || return
    specs=('*:file:_files')
fi

# Each option has a line such as "  -p, --port PORT   description". The description may start or
# continue on the next line, so join those lines first.
help=${help//$'\n'        /  }
for row in ${(f)help}; do
    [[ $row =~ '^ {2,6}((-.), )?(--[a-z0-9-]+)( ([^ ]+))? +(.*)' ]] || continue
    case $match[5] in
    '') action= ;;
    FILE) action=':FILE:_files' ;;
    DIR) action=':DIR:_path_files -/' ;;
    *'|'*) action=":value:(${match[5]//|/ })" ;;
    *) action=":${match[5]//:/\\:}: " ;;
    esac
    match[6]=${(j: :)${=match[6]}}
    text="[${match[6]//\]/\\]}]$action"
    specs+=("$match[3]${action:+=}$text" ${match[2]:+"$match[2]$text"})
    [[ $match[6] == *--no-${match[3]#--}* ]] && specs+=(--no-${match[3]#--})
done
_arguments -S : $specs
