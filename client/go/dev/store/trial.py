"""Takes the program of this folder through the trial of roles. The argument is its path."""

import sys

from long.deploys import roles

roles.trial(sys.argv[1:])
