package sharegroup

// PauseChanged is called when Settings has begun to return another value of Paused for a group (window/pause.go).
func (s *Service) PauseChanged(group string) {
	isPaused, now := s.Settings(group).Paused, s.Clock()
	s.stripeOf(group).streaks.pauseChanged(group, isPaused, now)
	if isPaused {
		return
	}
	for _, p := range s.partitionsOf(group) {
		p.mu.Lock()
		p.movedAt = now
		p.mu.Unlock()
		p.changed()
	}
}
