#!/bin/sh
# manual: the programs that show manual pages, mandoc here and groff there, have nothing to say about ours.
cd "$top_srcdir" || exit 1
programs=$(for program in mandoc groff; do command -v $program; done)
[ -n "$programs" ] || {
    echo "mandoc is not installed, nor is groff"
    exit 77
}
said=$(
    exec 2>&1
    case $programs in *mandoc*) mandoc -Tlint -W warning man/* ;; esac
    case $programs in *groff*) for page in man/*; do groff -man -Tutf8 -ww -z "$page"; done ;; esac
)
[ -z "$said" ] || {
    echo "$said"
    echo "manual: mend these lines; mdoc(7) tells the language"
    exit 1
}
echo "manual: $(ls man | wc -l) page(s), all well"
