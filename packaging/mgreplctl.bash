# Completion for bash.  Commands and options are those that mgreplctl itself tells.
_mgreplctl()
{
	local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD-1]} command=${COMP_WORDS[1]}

	if [ "$COMP_CWORD" -eq 1 ]; then
		mapfile -t COMPREPLY < <(compgen -W "$(mgreplctl --help | sed -n 's/^  \([a-z][a-z-]*\) .*/\1/p') --help --version" -- "$word")
	elif [[ $word == -* ]]; then
		mapfile -t COMPREPLY < <(compgen -W "$(mgreplctl "$command" --help | grep -oE -- '--[a-z][a-z-]+' | sort -u)" -- "$word")
	else
		case $before in
			-h | --host) mapfile -t COMPREPLY < <(compgen -A hostname -- "$word") ;;
			-U | --username) mapfile -t COMPREPLY < <(compgen -u -- "$word") ;;
			*) mapfile -t COMPREPLY < <(compgen -f -- "$word") ;;
		esac
	fi
}
complete -o filenames -F _mgreplctl mgreplctl
