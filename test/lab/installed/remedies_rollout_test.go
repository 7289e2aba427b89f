package installed

// rolloutRemedies are the remedies for rollouts, and for announcers that are not Ready.
var rolloutRemedies = []remedy{}
